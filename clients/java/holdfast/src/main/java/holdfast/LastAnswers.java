package holdfast;

import static holdfast.Time.SECOND;

import java.net.InetAddress;
import java.util.LinkedHashMap;
import java.util.SequencedMap;
import org.jspecify.annotations.Nullable;

/**
 * Stands in for DNS while the JVM repeats a failed lookup from its cache. A container's name does not resolve during its restart,
 * and the cache would make that outage last 10 s. It is for no longer than that, because the IP address may pass to another server.
 */
final class LastAnswers {
    private static final long FAILURE_CACHE = 10 * SECOND; // the default of networkaddress.cache.negative.ttl
    private static final int MAX_NAMES = 256; // the one that was resolved least recently is dropped

    private static final class Answer {
        final InetAddress[] ips;
        long usableUntil = Time.FOREVER; // set by the first failure of an outage

        Answer(InetAddress[] ips) {
            this.ips = ips;
        }
    }

    private final SequencedMap<String, Answer> answers = new LinkedHashMap<>();

    void onResolved(String host, InetAddress[] ips) {
        answers.putLast(host, new Answer(ips));
        if (answers.size() > MAX_NAMES) {
            answers.pollFirstEntry();
        }
    }

    /** Returns the IP addresses to dial although the name is unknown, or null. */
    InetAddress @Nullable [] onUnknown(String host, long now) {
        Answer answer = answers.get(host);
        if (answer == null) {
            return null;
        }
        answer.usableUntil = Math.min(answer.usableUntil, now + FAILURE_CACHE);
        return now < answer.usableUntil ? answer.ips : null;
    }

    /** The name's outage is over, even if no lookup has succeeded since. */
    void onConnected(String host) {
        Answer answer = answers.get(host);
        if (answer != null) {
            answer.usableUntil = Time.FOREVER;
        }
    }
}
