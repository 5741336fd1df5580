package holdfast;

import java.nio.file.Files;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** PEM files that are read again for each connection, so that the client survives their renewal. */
final class PemFiles implements TlsSource {
    private static final Pattern TRUNCATED = Pattern.compile("\\n(-{1,5}|-----B[A-Z ]*-{0,4})\\z");

    private final @Nullable TextFile ca;
    private final @Nullable TextFile certificate;
    private final @Nullable TextFile key;
    private Map<TextFile, String> texts = Map.of(); // from which the context was built
    private SSLContext context;
    private boolean warned;

    PemFiles(@Nullable TextFile ca, @Nullable TextFile certificate, @Nullable TextFile key) {
        if ((certificate == null) != (key == null)) {
            throw Checks.invalid("HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY", "set both or neither");
        }
        this.ca = ca;
        this.certificate = certificate;
        this.key = key;
        texts = read();
        context = new Pem(texts).context(ca, certificate, key);
    }

    @Override
    public SSLContext context(Consumer<String> warn) {
        try {
            Map<TextFile, String> current = read();
            if (!current.equals(texts)) {
                checkComplete(current);
                context = new Pem(current).context(ca, certificate, key);
                texts = current;
            }
            warned = false;
        } catch (IllegalArgumentException e) { // a renewal replaces one file after another
            if (!warned) {
                warn.accept("the previous TLS files stay in use: " + e.getMessage());
            }
            warned = true;
        }
        return context;
    }

    /**
     * {@link Pem} ignores a block that ends within its first line, so the chain would lack an intermediate. If the file in use also
     * ends like that, it is only a row of dashes.
     */
    private void checkComplete(Map<TextFile, String> current) {
        if (certificate != null && isTruncated(current.get(certificate)) && !isTruncated(texts.get(certificate))) {
            throw certificate.invalid("the file is incomplete");
        }
    }

    private static boolean isTruncated(@Nullable String text) {
        return text != null && TRUNCATED.matcher(text).find();
    }

    private Map<TextFile, String> read() {
        Map<TextFile, String> current = new HashMap<>(texts);
        for (TextFile file : new TextFile[] {certificate, key, ca}) {
            if (file != null && (texts.isEmpty() || Files.isRegularFile(file.path()))) { // a pipe can be read only once
                current.put(file, file.read());
            }
        }
        return current;
    }
}
