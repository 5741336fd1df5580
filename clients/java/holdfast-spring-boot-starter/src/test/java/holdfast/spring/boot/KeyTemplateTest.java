package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.DayOfWeek;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The key that a template makes of a call's arguments. */
class KeyTemplateTest {
    public record Order(Object id) {
        public String format(List<?> parts) {
            return id + "/" + parts.size();
        }
    }

    static class Customer {
        @Override
        public boolean equals(Object other) {
            return other instanceof Customer;
        }

        @Override
        public int hashCode() {
            return 10;
        }
    }

    static class Decorated {
        @Override
        public String toString() {
            return super.toString() + "x";
        }
    }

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
        assertEquals("8", key("#{#order.id + 1}", new Order(7), null));
        assertEquals("b", key("#{'a'.equals(#note) ? 'a' : 'b'}", null, null));
        assertEquals("note/order", key("note/#{'order'}", null, null));
        assertEquals("#1/7", key("#1/#{#note}", null, Optional.of(7)));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#{1 + 1}", "${user.home}", "#order", "null", "[1, 2]", "{id}", "bob@cafe.com", "java.lang.Object@1b6d3586"})
    void argumentStaysText(String note) {
        assertEquals("orders/" + note, key("orders/#{#note}", null, note));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#note", "#order.id", "#order.id?.x", "'a' + #note", "#order.id + 'a'", "'a%s'.formatted(#note)", "#root",
        "#note ?: 'a' + #note", "true ? 'a' + #note : 'b'", "('a' + #note + 'b').trim()", "'a' + T(java.util.Optional).empty()"})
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
    @ValueSource(strings = {"#note", "'' + #note", "true ? #note : ''", "'%s'.formatted(#note)",
        "T(String).format('%s%s', '', #note)", "T(String).valueOf(#note)", "'%s'.trim().formatted(#note)"})
    void valueIdentifiesItselfOrFails(String part) {
        String template = "#{" + part + "}";
        for (Object note : List.of(DayOfWeek.MONDAY, UUID.randomUUID(), Path.of("a/b"), new Order(new Order(List.of(7))))) {
            assertEquals(note.toString(), key(template, null, note));
        }
        assertEquals("7", key(template, null, Optional.of(7)));
        for (Object note : List.of(List.of(1), Set.of(), Map.of(1, 2), new byte[1], Optional.of(List.of(1)))) {
            assertFails("acquireAll", template, null, note);
        }
        for (Object note : List.of(new Object(), new Customer(), new Decorated(), Optional.of(new Customer()))) {
            assertFails("default toString", template, null, note);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"#order", "'a' + #order", "#order.toString()", "'%s'.formatted(#order)", "#order.id.toString()"})
    void nestedDefaultToStringFails(String part) {
        Object bare = new Object();
        for (Object id : List.of(bare, new Customer(), new long[1], new Order(bare), List.of(bare), Map.of(1, bare), Optional.of(bare))) {
            assertFails("default toString", "#{" + part + "}", new Order(id), Collections.nCopies(1_000_000, 1));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"'o/'.concat(#note)", "'o/ID'.replace('ID', #note)", "'o/ID'.replaceAll('ID', #note)",
        "'o/ID'.replaceFirst('ID', #note)"})
    void collectionIsNotConvertedToAString(String part) {
        assertEquals("o/7", key("#{" + part + "}", null, Optional.of("7")));
        assertFails("acquireAll", "#{" + part + "}", null, List.of(1, 2));
    }

    @Test
    void collectionMayGoToAMethodThatIsMeantForIt() {
        assertEquals("7/2", key("#{#order.format(#note)}", new Order(7), List.of(1, 2)));
        assertEquals("a+b", key("#{T(String).join('+', #note)}", null, List.of("a", "b")));
        assertEquals("o/a+b", key("#{'o/%s'.formatted(T(String).join('+', #note))}", null, List.of("a", "b")));
        assertEquals("007", key("#{T(String).format(T(java.util.Locale).ROOT, '%03d', #note)}", null, 7));
    }

    @Test
    void adviceForAHashNamesItsCondition() {
        assertFails("if the class computes hashCode from its value", "#{#note}", null, new Object());
    }

    @Test
    void objectThatIsNotInTheKeyDoesNotMatter() {
        List<Object> cycle = new ArrayList<>(List.of(new Object(), new Customer()));
        cycle.add(cycle);
        assertEquals("java.lang.Object@0", key("#{#note}", new Order(cycle), "java.lang.Object@0"));
        assertEquals("10", key("#{#note.hashCode()}", null, new Customer()));
    }

    private static void assertFails(String reason, String template, Order order, Object note) {
        String message = assertThrows(IllegalArgumentException.class, () -> key(template, order, note)).getMessage();
        assertTrue(message.contains(reason), message);
    }

    private static String key(String template, Order order, Object note) {
        return new KeyTemplate(template, Orders.class.getMethods()[0]).evaluate(new Object[] {order, note}, (context, name) -> name);
    }
}
