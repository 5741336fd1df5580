package holdfast.spring.boot;

import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ReflectionUtils;

/** Finds the object whose {@code Object.toString} is in a text. The look alone proves nothing: {@code Bob@1a2b} can be a user's name. */
final class DefaultText {
    private static final Pattern HASH = Pattern.compile("@([0-9a-f]{5}|[0-9a-f]+\\b)"); // spares most texts the search
    private static final int MAX_OBJECTS = 10_000; // an argument such as a request can reach the whole application
    private static final int MAX_ELEMENTS = 200; // of each collection, so that a large one does not hide the other objects

    private DefaultText() {}

    /** Searches the value and the arguments breadth first, and returns the class of that object, or null. */
    static @Nullable Class<?> find(String text, Object value, @Nullable Object[] arguments) {
        if (!HASH.matcher(text).find()) {
            return null;
        }
        Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        List<Object> queue = new ArrayList<>();
        Consumer<@Nullable Object> add = object -> Optional.ofNullable(object).filter(seen::add).ifPresent(queue::add);
        add.accept(value);
        Arrays.stream(arguments).forEach(add);
        for (int i = 0; i < Math.min(queue.size(), MAX_OBJECTS); i++) {
            if (appearsIn(text, queue.get(i))) {
                return queue.get(i).getClass();
            }
            forEachReference(queue.get(i), add);
        }
        return null;
    }

    private static boolean appearsIn(String text, Object object) {
        String prefix = object.getClass().getName() + "@";
        return text.contains(prefix) && (text.contains(prefix + Integer.toHexString(System.identityHashCode(object)))
                || text.contains(prefix + Integer.toHexString(object.hashCode())));
    }

    /** It reads fields and calls no getter. The JDK's are closed, so it iterates those collections, which loads a lazy one that they wrap. */
    private static void forEachReference(Object object, Consumer<@Nullable Object> add) {
        try {
            ReflectionUtils.doWithFields(object.getClass(), field -> add.accept(field.get(object)),
                    field -> !Modifier.isStatic(field.getModifiers()) && !field.getType().isPrimitive() && field.trySetAccessible());
            if (object instanceof Object[] || object.getClass().getName().startsWith("java.")) {
                elementsOf(object).limit(MAX_ELEMENTS).forEach(add);
            }
        } catch (RuntimeException | LinkageError _) {
            // Another thread has changed the collection, or a field has the type of a missing library. Neither makes the key wrong.
        }
    }

    private static Stream<?> elementsOf(Object object) {
        return switch (object) {
            case Object[] array -> Arrays.stream(array);
            case Collection<?> collection -> collection.stream();
            case Map<?, ?> map -> map.entrySet().stream();
            case Map.Entry<?, ?> entry -> Stream.of(entry.getKey(), entry.getValue());
            case Optional<?> optional -> optional.stream();
            default -> Stream.empty();
        };
    }
}
