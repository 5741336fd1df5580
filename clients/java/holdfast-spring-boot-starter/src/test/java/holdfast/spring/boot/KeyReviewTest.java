package holdfast.spring.boot;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executor;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.expression.AccessException;

/** Each verdict on a key, beside what a call really does with that key. */
class KeyReviewTest {
    private static final Method SHIP = Orders.class.getMethods()[0];
    private static final Object[] ARGUMENTS = {7L, new Order(8), null, List.of(), new long[] {1, 2}, Map.of("eu", "9"), new Order(3)};

    public record Order(long id) {}

    interface Orders {
        void ship(long id, Order order, String note, List<Order> others, long[] numbers, Map<String, String> zones, Object anything);
    }

    /** As Kotlin compiles a property with another JVM name, which SpEL finds through Kotlin's reflection. */
    public static final class Compiled {
        public String code() {
            return "";
        }
    }

    interface Tenants {
        void ship(Compiled order);
    }

    interface Shadowing {
        void ship(String a1, String p0, String a0);
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '"', textBlock = """
        orders/#{#a0}/#{#p1.id}                          | orders/7/8
        orders/#{@names.concat('' + #id)}                | orders/n7
        {orders}/#{#id}                                  | {orders}/7
        {order}:#{#order.id}                             | {order}:8
        {#{#id}}:items                                   | {7}:items
        "#orders/#{#order.id}"                           | #orders/8
        "#{'{id}'}"                                      | {id}
        chat/#general/#video/#io/#1/C#/{all}/{}          | chat/#general/#video/#io/#1/C#/{all}/{}
        /#{#root ?: 'a'}#{#this?.x ?: 'b'}#{#root?.x ?: 'c'} | /abc
        /#{#others.?[id > 0].![#this.id + hashCode()].size()} | /0
        /#{#zones[eu]}#{{eu: #id}['eu']}                 | /97
        /#{#local = #id}                                 | /7
        /#{#anything.id}#{#numbers.length}#{#numbers[0]} | /321
        /#{#note?.empty ?: #order.id()}#{#id.class.simpleName} | /8Long
        /#{T(Math).abs(#id)}#{new String('a')}           | /7a
        """)
    void correctKeyHasNoMistake(String template, String key) {
        assertEquals(key, evaluate(template));
        assertEquals(Set.of(), review(template, SHIP).mistakes());
        assertNull(review(template, SHIP).failure());
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '"', textBlock = """
        orders/{id}                          | orders/{id}       | write #{#id}
        orders/{order.id}                    | orders/{order.id} | write #{#order.id}
        orders/{p0}                          | orders/{p0}       | write #{#id}
        orders/#a0                           | orders/#a0        | write #{#id}
        orders/#a1.id                        | orders/#a1.id     | write #{#order.id}
        orders/#idd                          | orders/#idd       | write #{#id}
        orders/#ID                           | orders/#ID        | write #{#id}
        orders/#orderId                      | orders/#orderId   | write #{#id}
        orders/#odrer.id                     | orders/#odrer.id  | write #{#order.id}
        orders/{orderId}                     | orders/{orderId}  | write #{#id}
        orders/{idd}                         | orders/{idd}      | write #{#id}
        orders/{0}                           | orders/{0}        | such as #{#id}
        {note}/#{#id}                        | {note}/7          | write #{#note}
        /#{#id ?: #idd}                      | /7                | #idd names no parameter
        /#{#id > 0 ? #id : #idd}             | /7                | #idd names no parameter
        /#{#id < 0 ? idd : #id}              | /7                | idd names no parameter
        /#{#id > 0 or #idd}                  | /true             | #idd names no parameter
        /#{#id < 0 and #idd}                 | /false            | #idd names no parameter
        /#{#others.![#idd].size()}           | /0                | #idd names no parameter
        /#{#others.?[#idd].size()}           | /0                | #idd names no parameter
        /#{#note?.chars()?.![#idd] ?: 'a'}   | /a                | #idd names no parameter
        /#{#note?.[#idd] ?: 'a'}             | /a                | #idd names no parameter
        /#{#id ?: @missing.of(#id)}          | /7                | no bean named missing
        """)
    void mistakeThatLocksSomethingKeepsItsKey(String template, String key, String advice) {
        assertEquals(key, evaluate(template));
        KeyReview review = review(template, SHIP);
        assertNull(review.failure());
        assertEquals(1, review.mistakes().size(), review.mistakes()::toString);
        assertTrue(review.mistakes().iterator().next().contains(advice), review.mistakes()::toString);
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '"', textBlock = """
        /#{#idd}                     | #idd names no parameter; write #id or #order or #note
        /#{#id}/#{#a7}               | #a7 names no parameter
        /#{idd}                      | idd names no parameter
        /#{#idd?.x ?: 'a'}           | #idd names no parameter
        /#{'a'.concat(#idd)}         | #idd names no parameter
        /#{#id > 0 ? #idd : #nte}    | #nte names no parameter
        /#{#format(#id)}             | #format names no parameter
        /#{#root}                    | #root names no parameter
        /#{#root.args[0]}            | #root names no parameter
        /#{#this.id}                 | #this names no parameter
        /#{#order.idd}               | #order has the type Order, which has no public member idd
        /#{#id.toText()}             | no public member toText
        /#{@missing.of(#id)}         | no bean named missing
        /#{#numbers}                 | acquireAll
        /#{'a' + #numbers}           | acquireAll
        """)
    void keyThatNeverWorksIsAFailure(String template, String advice) {
        assertThrows(RuntimeException.class, () -> evaluate(template));
        String failure = String.valueOf(review(template, SHIP).failure());
        assertTrue(failure.contains(advice), failure);
    }

    @Test
    void nameWinsOverPosition() {
        KeyTemplate key = new KeyTemplate("#{#a1}#{#p0}#{#a0}#{#a2}#{#p1}", Shadowing.class.getMethods()[0]);
        assertEquals("xyzzy", key.evaluate(new Object[] {"x", "y", "z"}, (context, name) -> name, warning -> {}));
    }

    @Test
    void withoutNamesOnlyPositionsWork() {
        Method unnamed = Executor.class.getMethods()[0]; // the JDK is compiled without -parameters
        assertEquals("#id names no parameter; write #p0, or compile with -parameters to use names", review("/#{#id}", unnamed).failure());
        assertEquals(Set.of(), review("{jobs}/#p01/#{#a0}", unnamed).mistakes());
        for (String key : List.of("jobs/{id}", "jobs/#id", "jobs/{jobId}")) {
            assertTrue(review(key, unnamed).mistakes().toString().contains("write an expression such as #{#p0}"), key);
        }
        assertEquals(Set.of(), review("{grid}/#paid", unnamed).mistakes());
        assertEquals(Set.of(), review("jobs/{id}", Runnable.class.getMethods()[0]).mistakes());
        assertTrue(review("jobs/#a0", unnamed).mistakes().toString().contains("write #{#p0}"));
    }

    @Test
    void membersOfOtherClassesThanRecordsAreNotGuessed() {
        assertEquals(Set.of(), review("/#{#order.tenant}", Tenants.class.getMethods()[0]).mistakes());
    }

    @Test
    void listInTheKeyIsACollectionToo() {
        List<String> warnings = new ArrayList<>();
        assertEquals("/[7, 8]", new KeyTemplate("/#{{#id, #order.id}}", SHIP).evaluate(ARGUMENTS, (context, name) -> name, warnings::add));
        assertEquals(1, warnings.size()); // it could be {#from, #to}
    }

    private static KeyReview review(String template, Method method) {
        return new KeyReview(new KeyTemplate(template, method), "names"::equals);
    }

    private static String evaluate(String template) {
        return new KeyTemplate(template, SHIP).evaluate(ARGUMENTS, (context, name) -> {
            if (!name.equals("names")) {
                throw new AccessException(name);
            }
            return "n";
        }, warning -> {});
    }
}
