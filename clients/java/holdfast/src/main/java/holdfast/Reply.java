package holdfast;

import static holdfast.Time.MILLI;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.ProtocolException;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** A decoded reply or push. Fields that its op and status do not have are zero or empty. */
final class Reply {
    // Statuses.
    static final char PUSH = 0;
    static final char WELCOME = 'A';
    static final char GRANTED = 'A';
    static final char NOT_GRANTED = 'T';
    static final char CANCELLED = 'C';
    static final char RELEASED = 'R';
    static final char EXTENDED = 'E';
    static final char NOT_HELD = 'N';
    static final char NOT_WAITING = 'N';
    static final char PONG = 'P';
    static final char MOVED = 'M';
    static final char ERROR = 'X';
    static final char HOLDERS = 'Q';
    static final char MORE_HOLDERS = 'H';
    static final char DONE = 'D';
    static final char DISABLED = 'T';

    // Reasons for a loss.
    static final char EXPIRED = 'X';
    static final char FORCED = 'F';
    static final char SUPERSEDED = 'S';

    // Error codes that the client acts on.
    static final int UNAUTHENTICATED = 2;
    static final int FORBIDDEN = 3;
    static final int LIMIT = 5;
    static final int UNAVAILABLE = 6;
    static final int MISMATCH = 7;
    static final int UPGRADE_NEEDED = 9;

    private static final char ROLE_ACTIVE = 'A';
    private static final int MIN_LENGTH = 8;
    private static final int MAX_LENGTH = 8192;
    private static final int NO_SLOT = 0xFFFF;

    final char op;
    final char status;
    final int id;
    final String key;

    long token;
    long lease;
    long epoch;
    List<Integer> slotNumbers = List.of();
    boolean replaced;
    boolean inDoubt;
    char reason;
    int waiters;
    int code;
    String message = "";
    String detail = ""; // a holder's label if not granted; in a redirect, why no node serves
    String resource = ""; // of a grant from a pool; if not granted, a match, if all are disabled
    String disabledFor = ""; // the reason of that match
    String address = "";
    String node = "";
    String nodes = "";
    String cluster = "";
    long cursor;
    @Nullable Holders holders;
    @Nullable Welcome welcome;

    /**
     * Removes the first frame from {@code input}.
     *
     * @return null if the frame is incomplete
     */
    static @Nullable Reply decode(ByteBuffer input) throws ProtocolException {
        if (input.remaining() < 4) {
            return null;
        }
        int length = input.getInt(input.position());
        if (length < MIN_LENGTH || length > MAX_LENGTH) {
            throw new ProtocolException("not Holdfast's native protocol: check the port and the TLS settings");
        }
        if (input.remaining() < 4 + length) {
            return null;
        }
        ByteBuffer frame = input.slice(input.position() + 4, length);
        input.position(input.position() + 4 + length);
        try {
            return new Reply(frame);
        } catch (BufferUnderflowException e) {
            throw new ProtocolException("a reply lacks some of its fields");
        }
    }

    private Reply(ByteBuffer in) throws ProtocolException {
        op = (char) u8(in);
        status = (char) u8(in);
        int keyLength = u16(in);
        id = in.getInt();
        key = readKey(take(in, keyLength));
        if (status == PUSH) {
            readPush(in);
        } else if (status == ERROR) {
            code = u16(in);
            message = text(in);
            // A node refuses the requests of a revoked token before it closes the connection. A new one may have another token.
            if (code == FORBIDDEN && message.endsWith("\" is revoked")) {
                code = UNAUTHENTICATED;
            }
        } else if (!statusFitsOp()) {
            throw new ProtocolException("a reply has an unknown op or status");
        } else {
            readFields(in);
        }
    }

    boolean isError(int errorCode) {
        return status == ERROR && code == errorCode;
    }

    private boolean statusFitsOp() {
        return switch (op) {
            case Op.HELLO -> status == WELCOME;
            case Op.ACQUIRE -> status == GRANTED || status == NOT_GRANTED || status == CANCELLED || status == MOVED;
            case Op.RELEASE -> status == RELEASED || status == NOT_HELD || status == MOVED;
            case Op.EXTEND -> status == EXTENDED || status == NOT_HELD || status == MOVED;
            case Op.CANCEL -> status == CANCELLED || status == NOT_WAITING;
            case Op.PING -> status == PONG;
            case Op.HOLDERS -> status == HOLDERS || status == MORE_HOLDERS || status == MOVED;
            case Op.DISABLE -> status == DONE || status == MOVED;
            case Op.ENABLE -> status == DONE || status == DISABLED || status == MOVED;
            default -> false;
        };
    }

    private void readFields(ByteBuffer in) {
        if (status == MOVED) {
            readRedirect(in);
        } else if (op == Op.HELLO) {
            welcome = readWelcome(in);
        } else if (op == Op.HOLDERS) {
            readHolders(in);
        } else if (op == Op.ENABLE && status == DISABLED) {
            token = in.getLong();
        } else if (status == GRANTED) {
            token = in.getLong();
            lease = millis(in);
            int slot = in.remaining() >= 2 ? u16(in) : NO_SLOT;
            epoch = in.remaining() >= 8 ? in.getLong() : 0;
            slotNumbers = readSlots(slot, in);
            resource = readResource(slot, in);
        } else if (status == EXTENDED) {
            lease = millis(in);
            epoch = in.remaining() >= 8 ? in.getLong() : 0;
        } else if (status == NOT_GRANTED) {
            detail = optionalText(in);
            resource = optionalText(in);
            disabledFor = optionalText(in);
        } else if (op == Op.ACQUIRE && status == CANCELLED) {
            replaced = in.hasRemaining() && u8(in) == 1;
        }
    }

    private void readPush(ByteBuffer in) {
        switch (op) {
            case Op.LOST -> {
                token = in.getLong();
                reason = (char) u8(in);
            }
            case Op.CONTENDED -> {
                token = in.getLong();
                waiters = in.getInt();
            }
            case Op.NODES -> {
                nodes = text(in);
                cluster = optionalText(in);
            }
            case Op.MOVED -> readRedirect(in);
            default -> { } // a challenge has no fields, and unknown pushes are ignored
        }
    }

    private void readRedirect(ByteBuffer in) {
        address = text(in);
        node = text(in);
        inDoubt = in.hasRemaining() && u8(in) == 1;
        detail = optionalText(in);
    }

    private static Welcome readWelcome(ByteBuffer in) {
        u16(in); // version
        boolean active = u8(in) == ROLE_ACTIVE;
        String name = text(in);
        text(in); // the active node's address
        u16(in); // the longest key
        long defaultLease = millis(in);
        millis(in); // the longest lease
        text(in); // software
        String activeNode = text(in);
        String http = optionalText(in);
        int hash = http.lastIndexOf(" #");
        String instance = hash < 0 ? "" : http.substring(hash + 2);
        if (in.remaining() < 8) { // decoded all the same, so that the node is refused with a reason
            return new Welcome(active, name, activeNode, defaultLease, instance, 0, 0, "", "");
        }
        return new Welcome(active, name, activeNode, defaultLease, instance, in.getInt(), millis(in), optionalText(in), optionalText(in));
    }

    private void readHolders(ByteBuffer in) {
        cursor = in.getLong();
        int total = in.getInt();
        int slots = u16(in);
        boolean shared = u8(in) == 1;
        List<Holder> list = new ArrayList<>();
        for (ByteBuffer records = take(in, u16(in)); records.hasRemaining();) {
            list.add(readHolder(take(records, u16(records))));
        }
        holders = new Holders(list, total, slots, in.remaining() >= 2 ? u16(in) : total, shared);
    }

    private static Holder readHolder(ByteBuffer in) {
        long holderToken = in.getLong();
        Duration remaining = Duration.ofNanos(millis(in));
        int slot = u16(in);
        String owner = text(in);
        String value = text(in);
        take(in, Math.min(8, in.remaining())); // the grant's age
        return new Holder(owner, value, holderToken, remaining, readSlots(slot, in), readResource(slot, in));
    }

    /** A grant from a pool has no slot, and its resource follows an empty list of further ones. */
    private static String readResource(int slot, ByteBuffer in) {
        return slot == NO_SLOT && !optionalString(in).hasRemaining() ? optionalText(in) : "";
    }

    private static List<Integer> readSlots(int lowest, ByteBuffer in) {
        if (lowest == NO_SLOT) {
            return List.of();
        }
        List<Integer> numbers = new ArrayList<>(List.of(lowest));
        for (ByteBuffer more = optionalString(in); more.remaining() >= 2;) {
            numbers.add(u16(more));
        }
        return List.copyOf(numbers);
    }

    private static String readKey(ByteBuffer bytes) throws ProtocolException {
        String text = toText(bytes);
        if (bytes.remaining() > Frame.MAX_KEY || Checks.hasControl(text) || !ByteBuffer.wrap(text.getBytes(UTF_8)).equals(bytes)) {
            throw new ProtocolException("a reply has an invalid key");
        }
        return text;
    }

    /** Reads a string that a node may omit. Bytes that do not form one are unknown trailing bytes. */
    private static ByteBuffer optionalString(ByteBuffer in) {
        if (in.remaining() >= 2 && in.remaining() >= 2 + (in.getShort(in.position()) & 0xFFFF)) {
            return take(in, u16(in));
        }
        return take(in.position(in.limit()), 0);
    }

    private static String optionalText(ByteBuffer in) {
        return toText(optionalString(in));
    }

    private static String text(ByteBuffer in) {
        return toText(take(in, u16(in)));
    }

    private static String toText(ByteBuffer bytes) {
        return new String(bytes.array(), bytes.arrayOffset() + bytes.position(), bytes.remaining(), UTF_8);
    }

    private static ByteBuffer take(ByteBuffer in, int length) {
        if (length > in.remaining()) {
            throw new BufferUnderflowException();
        }
        ByteBuffer part = in.slice(in.position(), length);
        in.position(in.position() + length);
        return part;
    }

    private static int u8(ByteBuffer in) {
        return in.get() & 0xFF;
    }

    private static int u16(ByteBuffer in) {
        return in.getShort() & 0xFFFF;
    }

    private static long millis(ByteBuffer in) {
        return Integer.toUnsignedLong(in.getInt()) * MILLI;
    }
}
