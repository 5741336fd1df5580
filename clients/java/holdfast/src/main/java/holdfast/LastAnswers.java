package holdfast;

import static holdfast.Time.SECOND;

import java.net.InetAddress;
import java.util.LinkedHashMap;
import java.util.SequencedMap;
import org.jspecify.annotations.Nullable;

/**
 * Stands in for DNS while the JVM repeats a failed lookup from its cache. A container's name does not resolve during its restart,
 * and the cache would add up to 10 s to that outage. The IP address may pass to another server, so after the first 10 s only the
 * node or cluster that was last there is accepted.
 */
final class LastAnswers {
    private static final long FAILURE_CACHE = 10 * SECOND; // the default of networkaddress.cache.negative.ttl
    private static final int MAX_NAMES = 256; // the one that was resolved least recently is dropped

    private static final class Answer {
        final InetAddress[] ips;
        long trustedUntil = Time.FOREVER; // set by the first failure of an outage
        @Nullable Welcome lastWelcome;

        Answer(InetAddress[] ips) {
            this.ips = ips;
        }
    }

    private final SequencedMap<String, Answer> answers = new LinkedHashMap<>();

    void onResolved(String host, InetAddress[] ips) {
        Answer answer = new Answer(ips);
        Answer earlier = answers.putLast(host, answer);
        answer.lastWelcome = earlier == null ? null : earlier.lastWelcome;
        if (answers.size() > MAX_NAMES) {
            answers.pollFirstEntry();
        }
    }

    /** Returns the IP addresses to dial although the name is unknown, or null. It restricts whom the connection accepts there. */
    InetAddress @Nullable [] onUnknown(Connection connection, long now) {
        Answer answer = answers.get(connection.address.host());
        if (answer == null) {
            return null;
        }
        answer.trustedUntil = Math.min(answer.trustedUntil, now + FAILURE_CACHE);
        if (now >= answer.trustedUntil) {
            if (answer.lastWelcome == null) {
                return null;
            }
            connection.expectation = connection.expectation.andRestartOf(answer.lastWelcome);
        }
        return answer.ips;
    }

    /** The name's outage is over, even if no lookup has succeeded since. */
    void onConnected(String host, Welcome welcome) {
        Answer answer = answers.get(host);
        if (answer != null) {
            answer.trustedUntil = Time.FOREVER;
            answer.lastWelcome = welcome;
        }
    }
}
