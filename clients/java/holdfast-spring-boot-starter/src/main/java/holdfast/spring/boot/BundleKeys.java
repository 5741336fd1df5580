package holdfast.spring.boot;

import java.security.GeneralSecurityException;
import java.security.InvalidKeyException;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.SignatureException;
import java.util.Arrays;
import java.util.Map;
import java.util.Objects;
import javax.net.ssl.X509KeyManager;
import org.springframework.boot.ssl.SslBundle;

/** Checks that the keys of an SSL bundle belong to their certificates, which Spring Boot does only on request. */
final class BundleKeys {
    private static final Map<String, String> SIGNATURES = Map.of("RSA", "SHA256withRSA", "EC", "SHA256withECDSA", "EdDSA", "EdDSA");

    private BundleKeys() {}

    /** Returns false if a key is known not to belong to its certificate. */
    static boolean match(SslBundle bundle) {
        return Arrays.stream(bundle.getManagers().getKeyManagers()).filter(X509KeyManager.class::isInstance).map(X509KeyManager.class::cast)
                .allMatch(keys -> SIGNATURES.entrySet().stream().allMatch(each -> match(keys, each.getKey(), each.getValue())));
    }

    private static boolean match(X509KeyManager keys, String keyType, String algorithm) {
        return Arrays.stream(Objects.requireNonNullElse(keys.getClientAliases(keyType, null), new String[0]))
                .allMatch(alias -> arePair(keys.getPrivateKey(alias), keys.getCertificateChain(alias)[0].getPublicKey(), algorithm));
    }

    private static boolean arePair(PrivateKey key, PublicKey publicKey, String algorithm) {
        try {
            Signature signer = Signature.getInstance(algorithm);
            signer.initSign(key);
            Signature verifier = Signature.getInstance(algorithm);
            verifier.initVerify(publicKey);
            return verifier.verify(signer.sign());
        } catch (InvalidKeyException | SignatureException e) { // a key of another kind or size
            return false;
        } catch (GeneralSecurityException e) { // this JVM cannot tell
            return true;
        }
    }
}
