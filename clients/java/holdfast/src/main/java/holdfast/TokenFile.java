package holdfast;

import java.nio.file.Files;
import java.util.function.Supplier;

/** An auth token that is read again for each connection, so that the client survives a rotation. */
final class TokenFile implements Supplier<String> {
    private final TextFile file;
    private volatile String last;

    TokenFile(TextFile file) {
        this.file = file;
        last = read();
    }

    @Override
    public String get() {
        try {
            if (Files.isRegularFile(file.path())) { // a pipe can be read only once
                last = read();
            }
        } catch (IllegalArgumentException _) {
            // The file may be missing or invalid while it is replaced.
        }
        return last;
    }

    private String read() {
        String token = file.read();
        if (token.isEmpty()) {
            throw file.invalid("the file is empty");
        }
        if (token.contains("\0") || token.contains("\uFFFD")) { // the decoder's replacement for invalid bytes
            throw file.invalid("the file holds no usable auth token: save the file as UTF-8");
        }
        Checks.utf8(file.setting(), token, 1, Config.MAX_AUTH_TOKEN);
        return token;
    }
}
