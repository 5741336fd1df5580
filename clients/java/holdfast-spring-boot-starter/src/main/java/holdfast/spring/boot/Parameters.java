package holdfast.spring.boot;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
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

    boolean isEmpty() {
        return names.isEmpty();
    }

    @Nullable Integer position(String variable) {
        return positions.get(variable);
    }

    /** Returns whether it is a name, or a position as in {@code p0}. */
    boolean hasNameOrP(String variable) {
        return names.contains(variable) || (variable.startsWith("p") && positions.containsKey(variable));
    }

    String name(int position) {
        return names.get(position);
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

    /** Returns the parameter that the word names, or else one that it names with a typo or a qualifier, as orderId does id. */
    @Nullable Integer resembling(String word) {
        Integer position = positions.get(word);
        for (int i = 0; named && position == null && i < names.size(); i++) {
            String name = names.get(i);
            boolean qualified = word.endsWith(StringUtils.capitalize(name)) || name.endsWith(StringUtils.capitalize(word));
            if (qualified || isTypo(word.toLowerCase(Locale.ROOT), name.toLowerCase(Locale.ROOT))) {
                position = i;
            }
        }
        return position;
    }

    /** They differ in at most one character and share at least two, or two neighbors are swapped. */
    private static boolean isTypo(String word, String name) {
        int shorter = Math.min(word.length(), name.length());
        int prefix = 0;
        while (prefix < shorter && word.charAt(prefix) == name.charAt(prefix)) {
            prefix++;
        }
        int suffix = 0;
        while (prefix + suffix < shorter && word.charAt(word.length() - 1 - suffix) == name.charAt(name.length() - 1 - suffix)) {
            suffix++;
        }
        int differing = Math.max(word.length(), name.length()) - prefix - suffix;
        if (differing == 2 && word.length() == name.length()) {
            return word.charAt(prefix) == name.charAt(prefix + 1) && word.charAt(prefix + 1) == name.charAt(prefix);
        }
        return differing <= 1 && prefix + suffix >= 2;
    }
}
