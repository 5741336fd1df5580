package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import holdfast.testing.Cluster;
import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.Test;

/** Decodes the golden frames that all clients share. */
class ReplyTest {
    @Test
    void decodesEveryReplyFromOneStream() throws IOException {
        List<Map<String, Object>> vectors = vectors("replies.json");
        ByteBuffer stream = ByteBuffer.allocate(1 << 20);
        vectors.forEach(vector -> stream.put(bytes(vector)));
        stream.flip();
        for (Map<String, Object> vector : vectors) {
            assertFields(vector.get("name"), (Map<?, ?>) vector.get("frame"), fields(Reply.decode(stream)));
        }
        assertFalse(stream.hasRemaining());
    }

    @Test
    void waitsForTheRestOfAFrame() throws IOException {
        for (Map<String, Object> vector : vectors("replies.json")) {
            byte[] frame = bytes(vector);
            for (int length = 0; length < frame.length; length++) {
                ByteBuffer prefix = ByteBuffer.wrap(frame, 0, length);
                assertNull(Reply.decode(prefix));
                assertEquals(0, prefix.position());
            }
        }
    }

    @Test
    void refusesMalformedReplies() throws IOException {
        for (Map<String, Object> vector : vectors("malformed_replies.json")) {
            assertThrows(ProtocolException.class, () -> Reply.decode(ByteBuffer.wrap(bytes(vector))), vector.get("name").toString());
        }
    }

    @Test
    void damagedFramesThrowOnlyProtocolException() throws IOException {
        List<byte[]> frames = vectors("replies.json").stream().map(ReplyTest::bytes).toList();
        Random random = new Random(1);
        int refused = 0;
        for (int i = 0; i < 50_000; i++) {
            byte[] original = frames.get(random.nextInt(frames.size()));
            byte[] frame = Arrays.copyOf(original, random.nextBoolean() ? original.length : 12 + random.nextInt(original.length));
            for (int changes = random.nextInt(4); changes > 0; changes--) {
                frame[random.nextInt(frame.length)] = (byte) random.nextInt();
            }
            ByteBuffer input = ByteBuffer.wrap(frame).putInt(0, frame.length - 4);
            try {
                assertNotNull(Reply.decode(input));
                assertFalse(input.hasRemaining());
            } catch (ProtocolException e) {
                refused++;
            }
        }
        assertTrue(refused > 5000 && refused < 45_000, refused + " were refused");
    }

    /** Compares the fields that the client keeps. */
    private static void assertFields(Object name, Map<?, ?> expected, Map<String, Object> actual) {
        expected.forEach((field, value) -> {
            if (field.equals("holders")) {
                List<?> records = (List<?>) value;
                List<?> holders = (List<?>) actual.get("holders");
                assertEquals(records.size(), holders.size(), name + ": holders");
                for (int i = 0; i < records.size(); i++) {
                    assertFields(name, (Map<?, ?>) records.get(i), fields((Holder) holders.get(i)));
                }
            } else if (actual.containsKey(field)) {
                assertEquals(String.valueOf(value), String.valueOf(actual.get(field)), name + ": " + field);
            }
        });
    }

    private static Map<String, Object> fields(Reply reply) {
        Map<String, Object> fields = grantFields(reply.token, reply.lease, reply.slotNumbers);
        fields.putAll(Map.of("op", reply.op, "status", reply.status == Reply.PUSH ? "" : String.valueOf(reply.status),
                "id", Integer.toUnsignedLong(reply.id), "key", reply.key, "epoch", Long.toUnsignedString(reply.epoch),
                "reason", reply.reason, "waiters", Integer.toUnsignedLong(reply.waiters), "code", reply.code, "message", reply.message));
        fields.putAll(Map.of("address", reply.address, "node", reply.node, "nodes", reply.nodes, "cluster", reply.cluster,
                "cursor", Long.toUnsignedString(reply.cursor), "detail", reply.detail, "resource", reply.resource,
                "disabled_for", reply.disabledFor));
        Welcome welcome = reply.welcome;
        if (welcome != null) {
            fields.putAll(Map.of("node", welcome.node(), "default_lease_ms", welcome.defaultLease() / Time.MILLI,
                    "features", Integer.toUnsignedLong(welcome.features()), "grace_ms", welcome.grace() / Time.MILLI,
                    "cluster", welcome.cluster(), "peers", welcome.peers()));
        }
        Holders holders = reply.holders;
        if (holders != null) {
            fields.putAll(Map.of("total", Integer.toUnsignedLong(holders.total()), "slots", holders.slots(), "used", holders.slotsUsed(),
                    "shared", holders.shared(), "holders", holders.list()));
        }
        return fields;
    }

    private static Map<String, Object> fields(Holder holder) {
        Map<String, Object> fields = grantFields(holder.token(), holder.remaining().toNanos(), holder.slotNumbers());
        fields.putAll(Map.of("owner", holder.owner(), "value", holder.value(), "resource", holder.resource()));
        return fields;
    }

    private static Map<String, Object> grantFields(long token, long lease, List<Integer> slots) {
        return new HashMap<>(Map.of("token", Long.toUnsignedString(token), "lease_ms", lease / Time.MILLI,
                "slot", slots.isEmpty() ? -1 : slots.get(0), "more_slots", slots.stream().skip(1).toList()));
    }

    private static byte[] bytes(Map<String, Object> vector) {
        return HexFormat.of().parseHex((String) vector.get("hex"));
    }

    private static List<Map<String, Object>> vectors(String name) throws IOException {
        Path file = Cluster.find("wire/testdata/" + name);
        assumeTrue(file != null, "the golden frames are only in the repository");
        return Json.parse(Files.readString(file));
    }
}
