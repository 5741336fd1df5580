package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The key that a template makes of a call's arguments. */
class KeyTemplateTest {
    public record Order(Object id) {}

    interface Orders {
        void ship(Order order, Object note);
    }

    @Test
    void joinsTheParts() {
        assertEquals("orders", key("orders", null, null));
        assertEquals("orders/7/a", key("orders/#{#order.id}/#{#note}", new Order(7), "a"));
        assertEquals("orders/7", key("#{'orders/' + #p0.id}", new Order(7), null));
        assertEquals("orders/none", key("orders/#{#note ?: 'none'}", null, null));
        assertEquals("all", key("#{#note == null ? 'all' : 'orders/' + #note}", null, null));
        assertEquals("a", key("#{#note ?: 'orders/' + #order.id}", null, "a"));
        assertEquals("note/order", key("note/#{'order'}", null, null));
        assertEquals("#1/7", key("#1/#{#note}", null, Optional.of(7)));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#{1 + 1}", "${user.home}", "#order", "null"})
    void argumentStaysText(String note) {
        assertEquals("orders/" + note, key("orders/#{#note}", null, note));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#note", "#order.id", "#order.id?.x", "'a' + #note", "#order.id + 'a'", "'a%s'.formatted(#note)", "#root",
        "#note ?: 'a' + #note", "true ? 'a' + #note : 'b'", "('a' + #note + 'b').trim()"})
    void nullFails(String part) {
        String message = assertThrows(RuntimeException.class, () -> key("orders/#{" + part + "}", new Order(null), null)).getMessage();
        assertTrue(message.contains("is null"), message);
    }

    @ParameterizedTest
    @ValueSource(strings = {"#id", "#p2", "#id ?: 'none'"})
    void unknownNameFails(String part) {
        String message = assertThrows(IllegalArgumentException.class, () -> key("#{" + part + "}", new Order(7), "a")).getMessage();
        assertTrue(message.contains("names no parameter"), message);
    }

    @ParameterizedTest
    @ValueSource(strings = {"orders/#note", "orders/#{note}", "orders/#{ order.id }", "#{p0}"})
    void misspelledParameterFailsBeforeAnyCall(String template) {
        String message = assertThrows(IllegalArgumentException.class, () -> new KeyTemplate(template, Orders.class.getMethods()[0])).getMessage();
        assertTrue(message.contains("as in orders/#{#id}"), message);
    }

    @Test
    void valueWithoutStableTextFails() {
        for (Object note : List.of(new Object(), new byte[1], Optional.empty())) {
            assertThrows(IllegalArgumentException.class, () -> key("orders/#{#note}", null, note));
            assertThrows(IllegalArgumentException.class, () -> key("#{'orders/' + #note}", null, note));
        }
    }

    private static String key(String template, Order order, Object note) {
        return new KeyTemplate(template, Orders.class.getMethods()[0]).evaluate(new Object[] {order, note}, (context, name) -> name, warning -> {});
    }
}
