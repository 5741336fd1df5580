package holdfast.spring.boot;

import java.security.GeneralSecurityException;
import java.security.InvalidKeyException;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.SignatureException;
import java.util.Map;
import java.util.Objects;
import javax.net.ssl.KeyManager;
import javax.net.ssl.X509KeyManager;
import org.springframework.boot.ssl.SslBundle;

/** Checks that the keys of an SSL bundle belong to their certificates, which Spring Boot does only on request. */
final class BundleKeys {
    private static final Map<String, String> SIGNATURES = Map.of("RSA", "SHA256withRSA", "EC", "SHA256withECDSA", "EdDSA", "EdDSA");

    private BundleKeys() {}

    /** Returns false if a key is known not to belong to its certificate. */
    static boolean match(SslBundle bundle) {
        for (KeyManager manager : bundle.getManagers().getKeyManagers()) {
            if (manager instanceof X509KeyManager keys && !SIGNATURES.entrySet().stream().allMatch(e -> match(keys, e.getKey(), e.getValue()))) {
                return false;
            }
        }
        return true;
    }

    private static boolean match(X509KeyManager keys, String keyType, String algorithm) {
        for (String alias : Objects.requireNonNullElse(keys.getClientAliases(keyType, null), new String[0])) {
            if (!arePair(keys.getPrivateKey(alias), keys.getCertificateChain(alias)[0].getPublicKey(), algorithm)) {
                return false;
            }
        }
        return true;
    }

    private static boolean arePair(PrivateKey key, PublicKey publicKey, String algorithm) {
        try {
            Signature signer = Signature.getInstance(algorithm);
            signer.initSign(key);
            signer.update((byte) 0); // Java 17 cannot verify an Ed25519 signature of nothing
            Signature verifier = Signature.getInstance(algorithm);
            verifier.initVerify(publicKey);
            verifier.update((byte) 0);
            return verifier.verify(signer.sign());
        } catch (InvalidKeyException | SignatureException e) { // a key of another kind or size
            return false;
        } catch (GeneralSecurityException e) { // this JVM cannot tell
            return true;
        }
    }
}
