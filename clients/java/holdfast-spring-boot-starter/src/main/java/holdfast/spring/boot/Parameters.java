package holdfast.spring.boot;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.util.ClassUtils;
import org.springframework.util.StringUtils;

/** The variables of a key: each parameter by its name, and by its position as {@code p0} or {@code a0}. A name wins over a position. */
final class Parameters {
    private final Method method;
    private final boolean named;
    private final List<String> names = new ArrayList<>();
    private final Map<String, Integer> positions = new HashMap<>();

    Parameters(Method method) {
        this.method = method;
        String[] declared = new DefaultParameterNameDiscoverer().getParameterNames(method);
        named = declared != null;
        for (int i = 0; i < method.getParameterCount(); i++) {
            names.add(declared == null || declared[i] == null ? "p" + i : declared[i]);
            positions.putIfAbsent("p" + i, i);
            positions.putIfAbsent("a" + i, i);
            positions.put(names.get(i), i);
        }
    }

    @Nullable Integer position(String variable) {
        return positions.get(variable);
    }

    List<String> names() {
        return names;
    }

    Class<?> type(int position) {
        return ClassUtils.resolvePrimitiveIfNecessary(method.getParameterTypes()[position]);
    }

    /** Returns the message for a word that is not one of the variables, with those that are. */
    String unknown(String word) {
        if (names.isEmpty()) {
            return word + " names no parameter; the method has none";
        }
        return word + " names no parameter; write #" + String.join(" or #", names) + (named ? "" : ", or compile with -parameters to use names");
    }

    /** Returns the parameter that the word names, or else one with the same letters or a qualifier, as idd and orderId have for id. */
    @Nullable Integer resembling(String word) {
        Integer position = positions.get(word);
        for (int i = 0; named && position == null && i < names.size(); i++) {
            String name = names.get(i);
            boolean qualified = word.endsWith(StringUtils.capitalize(name)) || name.endsWith(StringUtils.capitalize(word));
            if (qualified || letters(word).equals(letters(name))) {
                position = i;
            }
        }
        return position;
    }

    private static Set<Integer> letters(String word) {
        return word.chars().mapToObj(Character::toLowerCase).collect(Collectors.toSet());
    }
}
