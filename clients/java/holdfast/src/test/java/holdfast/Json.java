package holdfast;

import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** Just enough JSON for the conformance driver and the golden frames. A library would double the driver's start-up time. */
final class Json {
    private final String text;
    private int at;

    private Json(String text) {
        this.text = text;
    }

    /** Returns maps, lists, strings, longs, booleans and null. */
    @SuppressWarnings({"unchecked", "TypeParameterUnusedInFormals"})
    static <T> T parse(String text) {
        return (T) new Json(text).value();
    }

    static String format(Object value) {
        if (value instanceof Map<?, ?> map) {
            StringJoiner out = new StringJoiner(",", "{", "}");
            map.forEach((name, member) -> out.add(format(name) + ":" + format(member)));
            return out.toString();
        }
        if (value instanceof List<?> list) {
            StringJoiner out = new StringJoiner(",", "[", "]");
            list.forEach(element -> out.add(format(element)));
            return out.toString();
        }
        if (value instanceof String string) {
            StringBuilder out = new StringBuilder("\"");
            for (char c : string.toCharArray()) {
                out.append(c < ' ' || c > '~' || c == '"' || c == '\\' ? "\\u" + HexFormat.of().toHexDigits(c) : String.valueOf(c));
            }
            return out.append('"').toString();
        }
        return value instanceof Long number ? Long.toUnsignedString(number) : String.valueOf(value);
    }

    private Object value() {
        if (skip('{')) {
            Map<Object, Object> map = new LinkedHashMap<>();
            while (!skip('}')) {
                map.put(value(), value());
            }
            return map;
        }
        if (skip('[')) {
            List<Object> list = new ArrayList<>();
            while (!skip(']')) {
                list.add(value());
            }
            return list;
        }
        if (skip('"')) {
            return string();
        }
        int start = at;
        while (Character.isLetterOrDigit(text.charAt(at)) || text.charAt(at) == '-') {
            at++;
        }
        String word = text.substring(start, at);
        return switch (word) {
            case "null" -> null;
            case "true", "false" -> Boolean.valueOf(word);
            default -> Long.valueOf(word);
        };
    }

    private String string() {
        StringBuilder out = new StringBuilder();
        for (char c = text.charAt(at++); c != '"'; c = text.charAt(at++)) {
            if (c != '\\') {
                out.append(c);
            } else if (text.charAt(at) == 'u') {
                out.append((char) Integer.parseInt(text, at + 1, at + 5, 16));
                at += 5;
            } else {
                out.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(at++))));
            }
        }
        return out.toString();
    }

    /** Skips separators, and then {@code expected} if it comes next. */
    private boolean skip(char expected) {
        while (" \t\r\n,:".indexOf(text.charAt(at)) >= 0) {
            at++;
        }
        boolean found = text.charAt(at) == expected;
        at += found ? 1 : 0;
        return found;
    }
}
