package holdfast;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.KeyStoreException;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import org.jspecify.annotations.Nullable;

/** Builds a TLS context from the PEM files that the server and the CLI use. */
final class Pem {
    private static final int SEQUENCE = 0x30;
    private static final int OCTET_STRING = 0x04;
    private static final byte[] VERSION_ZERO = {0x02, 0x01, 0x00};

    private final Map<TextFile, String> texts;

    /** {@code texts} has the content of each file. */
    Pem(Map<TextFile, String> texts) {
        this.texts = texts;
    }

    /** Without {@code ca}, the JVM's trust store applies. */
    SSLContext context(@Nullable TextFile ca, @Nullable TextFile certificate, @Nullable TextFile key) {
        try {
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(certificate == null || key == null ? null : keyManagers(certificate, key), ca == null ? null : trust(ca), null);
            return context;
        } catch (GeneralSecurityException | IOException e) {
            throw new IllegalStateException("this JVM cannot set up TLS", e);
        }
    }

    private TrustManager[] trust(TextFile ca) throws GeneralSecurityException, IOException {
        KeyStore store = emptyStore();
        for (Certificate certificate : certificates(ca)) {
            store.setCertificateEntry("ca" + store.size(), certificate);
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return factory.getTrustManagers();
    }

    private KeyManager[] keyManagers(TextFile certificate, TextFile key) throws GeneralSecurityException, IOException {
        List<Certificate> chain = certificates(certificate);
        char[] password = {}; // the store never leaves memory
        KeyStore store = emptyStore();
        try {
            store.setKeyEntry("client", privateKey(key, chain.getFirst().getPublicKey()), password, chain.toArray(new Certificate[0]));
        } catch (KeyStoreException e) {
            throw certificate.invalid("the file must have the certificate and then only its issuers, in order");
        }
        KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        factory.init(store, password);
        return factory.getKeyManagers();
    }

    private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        return store;
    }

    private List<Certificate> certificates(TextFile file) {
        String text = Objects.requireNonNull(texts.get(file));
        List<Certificate> certificates = new ArrayList<>();
        try {
            for (byte[] der : blocks(text, "CERTIFICATE")) {
                certificates.add(CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(der)));
            }
        } catch (CertificateException | IllegalArgumentException e) {
            throw file.invalid("the file has a damaged certificate");
        }
        if (certificates.isEmpty()) {
            throw file.invalid("the file has no PEM certificate in UTF-8");
        }
        return certificates;
    }

    private PrivateKey privateKey(TextFile file, PublicKey publicKey) {
        String text = Objects.requireNonNull(texts.get(file));
        try {
            List<byte[]> keys = blocks(text, "PRIVATE KEY");
            for (String label : List.of("RSA PRIVATE KEY", "EC PRIVATE KEY")) {
                blocks(text, label).forEach(der -> keys.add(toPkcs8(der, publicKey)));
            }
            for (byte[] der : keys) {
                PrivateKey key = KeyFactory.getInstance(publicKey.getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(der));
                if (arePair(key, publicKey)) {
                    return key;
                }
            }
        } catch (GeneralSecurityException | IllegalArgumentException _) {
            // The cause is left out, because it may quote the key.
        }
        throw file.invalid("the file has no unencrypted PEM key that belongs to the certificate");
    }

    private static boolean arePair(PrivateKey key, PublicKey publicKey) throws GeneralSecurityException {
        Signature signature = Signature.getInstance(switch (key.getAlgorithm()) {
            case "RSA" -> "SHA256withRSA";
            case "EC" -> "SHA256withECDSA";
            default -> key.getAlgorithm();
        });
        signature.initSign(key);
        byte[] signed = signature.sign();
        signature.initVerify(publicKey);
        return signature.verify(signed);
    }

    private static List<byte[]> blocks(String text, String label) {
        String begin = "-----BEGIN " + label + "-----";
        List<byte[]> blocks = new ArrayList<>();
        for (int start = text.indexOf(begin); start >= 0; start = text.indexOf(begin, start + 1)) {
            int end = text.indexOf("-----END " + label + "-----", start + begin.length());
            if (end < 0) {
                throw new IllegalArgumentException("a PEM block has no end");
            }
            blocks.add(Base64.getMimeDecoder().decode(text.substring(start + begin.length(), end)));
        }
        return blocks;
    }

    /** Wraps a PKCS#1 or SEC1 key, which Java cannot read, with the algorithm identifier that its public key begins with. */
    private static byte[] toPkcs8(byte[] key, PublicKey publicKey) {
        byte[] info = publicKey.getEncoded();
        int start = info[1] >= 0 ? 2 : 2 + (info[1] & 0x7F); // after the outer tag and length
        byte[] algorithm = Arrays.copyOfRange(info, start, start + 2 + (info[start + 1] & 0x7F));
        return der(SEQUENCE, VERSION_ZERO, algorithm, der(OCTET_STRING, key));
    }

    private static byte[] der(int tag, byte[]... parts) {
        ByteArrayOutputStream content = new ByteArrayOutputStream();
        Arrays.stream(parts).forEach(content::writeBytes);
        int size = content.size();
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        out.write(tag);
        if (size > 0xFF) {
            out.write(0x82);
            out.write(size >> 8);
        } else if (size > 0x7F) {
            out.write(0x81);
        }
        out.write(size);
        out.writeBytes(content.toByteArray());
        return out.toByteArray();
    }
}
