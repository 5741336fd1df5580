package holdfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;

/** A file that a setting names. Errors leave out the path, because the setting may hold the secret itself by mistake. */
record TextFile(String setting, Path path) {
    private static final int MAX_BYTES = 1 << 20;

    TextFile {
        path = Checks.notNull(setting, path).toAbsolutePath();
    }

    /** Reads UTF-8 with an optional byte order mark. */
    String read() {
        byte[] bytes;
        try (InputStream in = Files.newInputStream(path)) {
            bytes = in.readNBytes(MAX_BYTES + 1);
        } catch (IOException e) {
            throw invalid(e instanceof NoSuchFileException ? "the file does not exist" : "the file cannot be read");
        }
        if (bytes.length > MAX_BYTES) {
            throw invalid("the file is larger than 1 MiB");
        }
        return trim(new String(bytes, UTF_8));
    }

    IllegalArgumentException invalid(String problem) {
        return Checks.invalid(setting, problem);
    }

    /** Removes surrounding white space, byte order marks and zero-width spaces. */
    static String trim(String text) {
        int start = 0;
        int end = text.length();
        while (start < end && isBlank(text.charAt(start))) {
            start++;
        }
        while (start < end && isBlank(text.charAt(end - 1))) {
            end--;
        }
        return text.substring(start, end);
    }

    private static boolean isBlank(char c) {
        return Character.isWhitespace(c) || Character.isSpaceChar(c) || c == 0x85 || c == 0x200B || c == 0xFEFF;
    }
}
