package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executor;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Which keys are refused before any call. */
class KeyReviewTest {
    private static final Method SHIP = Orders.class.getMethods()[0];
    private static final Object[] ARGUMENTS = {7L, new Order(8), null, List.of(), new long[] {1, 2}, Map.of("eu", "9"), new Order(3), null};

    public record Order(long id) {}

    static final class Bare {}

    interface Orders {
        void ship(long id, Order order, String note, List<Order> others, long[] numbers, Map<String, String> zones, Object anything, Bare bare);
    }

    interface Shadowing {
        void ship(String a1, String p0, String a0);
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '"', textBlock = """
        orders/#{#a0}/#{#p1.id}                          | orders/7/8
        orders/#{@names.concat('' + #id)}                | orders/n7
        "#{'{orders}'}/#{#id}"                           | {orders}/7
        /#{'%s'.formatted(#others.size())}               | /0
        /#{T(String).join(',', #others)}                 | /
        {#{#id}}:items                                   | {7}:items
        "#orders/#{#order.id}"                           | #orders/8
        "#{'#id'}/#{#id}"                                | #id/7
        all/#{#others.toString()}#{#order}               | all/[]Order[id=8]
        /#{T(java.util.Arrays).toString(#numbers)}       | /[1, 2]
        "#{'{id}'}"                                      | {id}
        chat/#general/#video/#io/#1/C#/{a-b}/{}          | chat/#general/#video/#io/#1/C#/{a-b}/{}
        /#{#root ?: 'a'}#{#this?.x ?: 'b'}#{#root?.x ?: 'c'} | /abc
        /#{#others.?[id > 0].![#this.id + hashCode()].size()} | /0
        /#{#zones[eu]}#{{eu: #id}['eu']}                 | /97
        /#{#local = #id}                                 | /7
        /#{#anything.id}#{#numbers.length}#{#numbers[0]} | /321
        /#{#note?.empty ?: #order.id()}#{#id.class.simpleName} | /8Long
        /#{T(Math).abs(#id)}#{new String('a')}           | /7a
        """)
    void correctKeyIsAccepted(String template, String key) {
        assertEquals(key, new KeyTemplate(template, SHIP).evaluate(ARGUMENTS, (context, name) -> "n"));
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '"', textBlock = """
        orders/{id}              | write #{#id}, or #{'{id}'} if
        orders/{order.id}        | write #{#order.id}, or #{'{order.id}'} if
        orders/{p0}              | write #{#id}
        orders/#id               | write #{#id}, or #{'#id'} if
        orders/#id/#{#id}        | write #{#id}
        orders/#a0               | write #{#id}
        orders/#a1.id            | write #{#order.id}
        orders/#idd              | write #{#id}
        orders/#ID               | write #{#id}
        orders/#orderId          | write #{#id}
        orders/#odrer.id         | write #{#order.id}
        orders/{orderId}         | write #{#id}
        orders/{0}               | such as #{#id}
        orders/{purchase.id}     | such as #{#id}
        /#{#note}/{orderId}      | write #{#id}
        /#{#note}/#itemIds       | such as #{#id}
        stock/{sku}              | such as #{#id}, or #{'{sku}'} if
        /#{#id}/{sku}            | such as #{#order}
        {order}:#{#order.id}     | or #{'{order}'} if
        /#{'%s'.formatted(#others)}          | acquireAll
        /#{'a' + 'b'.concat(#others)}        | acquireAll
        /#{T(String).format('%s', #numbers)} | acquireAll
        {note}/#{#id}            | write #{#note}
        orders/#{id}             | as in orders/#{#id}
        orders/#{ order.id }     | as in orders/#{#id}
        /#{#others}              | acquireAll, or if the whole is meant as one key, write #{#others.toString()}
        /#{#zones}               | acquireAll
        /#{#numbers}             | write #{T(java.util.Arrays).toString(#numbers)}
        /#{'a' + #p3 + 'b'}      | acquireAll
        /#{#bare}                | #bare has the default toString of holdfast.spring.boot.KeyReviewTest$Bare
        """)
    void mistakeIsRefusedWithItsCorrection(String template, String advice) {
        assertRefused(template, SHIP, advice);
    }

    @Test
    void nameWinsOverPosition() {
        KeyTemplate key = new KeyTemplate("#{#a1}#{#p0}#{#a0}#{#a2}#{#p1}", Shadowing.class.getMethods()[0]);
        assertEquals("xyzzy", key.evaluate(new Object[] {"x", "y", "z"}, (context, name) -> name));
    }

    @Test
    void withoutNamesOnlyPositionsWork() {
        Method unnamed = Executor.class.getMethods()[0]; // the JDK is compiled without -parameters
        var error = assertThrows(RuntimeException.class, () -> new KeyTemplate("/#{#id}", unnamed).evaluate(ARGUMENTS, (context, name) -> name));
        assertEquals("#id names no parameter; write #p0, or compile with -parameters to use names", error.getMessage());
        List.of("jobs/{id}", "jobs/#id", "jobs/{jobId}", "jobs/#a0").forEach(key -> assertRefused(key, unnamed, "#{#p0}"));
        List.of("jobs/#p01/#{#a0}", "grid/#paid").forEach(key -> assertDoesNotThrow(() -> new KeyTemplate(key, unnamed)));
        assertDoesNotThrow(() -> new KeyTemplate("jobs/#id", Runnable.class.getMethods()[0]));
        assertRefused("jobs/{id}", Runnable.class.getMethods()[0], "or #{'{id}'} if");
    }

    private static void assertRefused(String template, Method method, String advice) {
        String message = assertThrows(IllegalArgumentException.class, () -> new KeyTemplate(template, method)).getMessage();
        assertTrue(message.contains(advice), message);
    }
}
