package holdfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import javax.net.ssl.SSLContext;

/** A node without a lock table. It grants every acquire with {@link #token}, unless it is a standby. */
final class ScriptedNode implements AutoCloseable {
    volatile String name;
    final Set<Socket> sockets = ConcurrentHashMap.newKeySet();
    final AtomicInteger accepted = new AtomicInteger();
    final AtomicInteger ended = new AtomicInteger();
    final AtomicInteger hellos = new AtomicInteger();
    final AtomicInteger ignored = new AtomicInteger();
    final AtomicInteger redirects = new AtomicInteger();
    final AtomicInteger releases = new AtomicInteger();
    final BlockingQueue<Callable<Void>> withheld = new LinkedBlockingQueue<>(); // each sends a grant or a welcome
    final BlockingQueue<String> refusals = new LinkedBlockingQueue<>(); // each is the message of an acquire that is not allowed
    volatile boolean withholds;
    volatile boolean withholdsWelcomes;
    volatile boolean pongs = true;
    volatile int features = Welcome.BASELINE | Welcome.LOSSLESS;
    volatile long token = 5;
    volatile int leaseMillis = 600_000;
    volatile int extensionMillis; // what the latest extension has asked for
    volatile int extendError; // the code with which it refuses extensions, or 0 to respond "not held"
    volatile boolean ignoresExtensions;
    volatile String cluster;
    volatile String redirect; // null if it is active, and otherwise the address of n2, or empty
    volatile ScriptedNode forwardsTo; // the node that responds on the connections that it accepts from now on, or null
    volatile SSLContext tls;

    private final ServerSocket listener;

    ScriptedNode(String name, String ip, int port, String cluster) throws IOException {
        this.name = name;
        this.cluster = cluster;
        listener = new ServerSocket(port, 50, InetAddress.getByName(ip));
        ServerTestBase.inThread(() -> {
            while (true) {
                Socket socket = listener.accept();
                sockets.add(socket);
                accepted.incrementAndGet();
                ServerTestBase.inThread(() -> serve(socket));
            }
        });
    }

    int port() {
        return listener.getLocalPort();
    }

    void cut() throws IOException {
        for (Socket socket : Set.copyOf(sockets)) {
            socket.close();
            sockets.remove(socket);
        }
    }

    /** Pushes the list of nodes, with the current cluster ID. */
    void report(String nodes) throws IOException {
        for (Socket socket : sockets) {
            send(socket, "N\0", 0, new byte[0], nodes, cluster);
        }
    }

    @Override
    public void close() throws IOException {
        listener.close();
        cut();
    }

    private Void serve(Socket plain) throws IOException {
        SSLContext context = tls;
        ScriptedNode responder = Objects.requireNonNullElse(forwardsTo, this);
        responder.sockets.add(plain);
        try (Socket socket = context == null ? plain : context.getSocketFactory().createSocket(plain, null, true)) {
            DataInputStream in = new DataInputStream(socket.getInputStream());
            for (int length = in.readInt(); length < 4096 && !listener.isClosed(); length = in.readInt()) { // a TLS record is longer
                char op = (char) in.readByte();
                in.readByte();
                byte[] key = new byte[in.readShort()];
                int id = in.readInt();
                in.readFully(key);
                ByteBuffer body = ByteBuffer.wrap(in.readNBytes(length - 8 - key.length));
                if (op == 'E') {
                    extensionMillis = body.getInt(Long.BYTES); // after the token
                }
                responder.respond(socket, op, id, key);
            }
            return null;
        } finally {
            sockets.remove(plain);
            responder.sockets.remove(plain);
            ended.incrementAndGet();
        }
    }

    private void respond(Socket socket, char op, int id, byte[] key) throws IOException {
        String target = redirect;
        if (op == 'R' && !new String(key, UTF_8).equals("holdfast-ready")) {
            releases.incrementAndGet();
        }
        if (op == 'H' && withholdsWelcomes) {
            withheld.add(() -> welcome(socket, id, target == null));
        } else if (op == 'H') {
            hellos.incrementAndGet();
            welcome(socket, id, target == null);
        } else if (op != 'P' && target != null) {
            redirects.incrementAndGet();
            send(socket, op + "M", id, key, target, target.isEmpty() ? "" : "n2");
        } else if (op == 'A' && !refusals.isEmpty()) {
            send(socket, "AX", id, key, (short) Reply.FORBIDDEN, refusals.remove());
        } else if (op == 'A' && withholds) {
            withheld.add(() -> send(socket, "AA", id, key, token, 600_000));
        } else if (op == 'A') {
            send(socket, "AA", id, key, token, leaseMillis);
        } else if (op == 'E' && ignoresExtensions) {
            ignored.incrementAndGet();
        } else if (op == 'E' && extendError != 0) {
            send(socket, "EX", id, key, (short) extendError, "refused");
        } else if (op != 'P' || pongs) {
            send(socket, op == 'P' ? "PP" : op + "N", id, key);
        }
    }

    private Void welcome(Socket socket, int id, boolean active) throws IOException {
        return send(socket, "HA", id, new byte[0], (short) 1, active ? 'A' : 'S', name, "", (short) 1024, 600_000, 86_400_000, "", "",
                "host:7621 #" + name, features, 5000, cluster);
    }

    private synchronized Void send(Socket socket, String kind, int id, byte[] key, Object... fields) throws IOException {
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        DataOutputStream out = new DataOutputStream(body);
        out.writeBytes(kind);
        out.writeShort(key.length);
        out.writeInt(id);
        out.write(key);
        for (Object field : fields) {
            if (field instanceof String text) {
                out.writeUTF(text);
            } else if (field instanceof Character letter) {
                out.writeByte(letter);
            } else if (field instanceof Short number) {
                out.writeShort(number);
            } else if (field instanceof Integer number) {
                out.writeInt(number);
            } else {
                out.writeLong((Long) field);
            }
        }
        socket.getOutputStream().write(ByteBuffer.allocate(4 + body.size()).putInt(body.size()).put(body.toByteArray()).array());
        return null;
    }
}
