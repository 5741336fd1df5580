package holdfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.util.Arrays;
import java.util.regex.Pattern;

/** Makes a valid owner label of any text, so that a request ID never fails an acquire. */
final class OwnerLabel {
    private static final Pattern INVALID = Pattern.compile("[\\p{Cntrl}\\p{Cs}]"); // a surrogate pair is one character, and does not match

    private OwnerLabel() {}

    static byte[] encode(String text) {
        CharBuffer valid = CharBuffer.wrap(INVALID.matcher(text).replaceAll("_"));
        ByteBuffer bytes = ByteBuffer.allocate(Config.MAX_OWNER);
        UTF_8.newEncoder().encode(valid, bytes, true); // stops before the first character that does not fit
        return Arrays.copyOf(bytes.array(), bytes.position());
    }
}
