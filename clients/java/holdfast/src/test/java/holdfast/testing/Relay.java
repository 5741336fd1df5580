package holdfast.testing;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** A TCP relay to a cluster's first node, which can fail while the node keeps running. */
public final class Relay implements AutoCloseable {
    private static final int HEADER = 12; // of a frame, before its key

    private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Socket> sockets = new ArrayList<>();
    private final int target;
    private boolean down;
    private String droppedKey = "";
    private int drops;
    private String refusedKey = "";
    private int refusalCode;
    private int refusals;

    /** Starts to relay. */
    public Relay(Cluster cluster) throws IOException {
        target = Integer.parseInt(cluster.address(0).split(":")[1]);
        threads.submit(() -> {
            while (true) {
                connect(listener.accept());
            }
        });
    }

    /** Returns the address for clients. */
    public String address() {
        return "127.0.0.1:" + listener.getLocalPort();
    }

    /** Ends all connections, and refuses new ones. */
    public synchronized void down() throws IOException {
        down = true;
        for (Socket socket : sockets) {
            socket.close();
        }
        sockets.clear();
    }

    /** Accepts connections again. */
    public synchronized void up() {
        down = false;
    }

    /** Drops the next frames about the key, and ends their connections. */
    public synchronized void drop(String key, int count) {
        droppedKey = key;
        drops = count;
    }

    /** Responds to the next requests about the key with an error, in place of the node. */
    public synchronized void refuse(String key, int code, int count) {
        refusedKey = key;
        refusalCode = code;
        refusals = count;
    }

    @Override
    public void close() throws IOException {
        listener.close();
        down();
        threads.shutdown();
    }

    private synchronized void connect(Socket near) throws IOException {
        if (down) {
            near.close();
            return;
        }
        Socket far = new Socket(listener.getInetAddress(), target);
        sockets.addAll(List.of(near, far));
        threads.submit(() -> copy(near, far));
        threads.submit(() -> copy(far, near));
    }

    private synchronized boolean takeDrop(String frames) {
        boolean dropped = drops > 0 && frames.contains(droppedKey);
        if (dropped) {
            drops--;
        }
        return dropped;
    }

    /** Sends the refusals that are due. It needs whole frames, which is how a client's short writes arrive. */
    private synchronized byte[] withoutRefused(byte[] frames, Socket from) throws IOException {
        if (refusals == 0 || from.getPort() == target) {
            return frames;
        }
        ByteArrayOutputStream passed = new ByteArrayOutputStream();
        for (ByteBuffer rest = ByteBuffer.wrap(frames); rest.hasRemaining();) {
            byte[] frame = new byte[4 + rest.getInt(rest.position())];
            rest.get(frame);
            String key = new String(frame, HEADER, ByteBuffer.wrap(frame).getShort(6), ISO_8859_1);
            if (refusals > 0 && key.equals(refusedKey)) {
                refusals--;
                int echoed = HEADER + key.length();
                ByteBuffer error = ByteBuffer.allocate(echoed + 4).put(frame, 0, echoed).putShort((short) refusalCode); // no message
                from.getOutputStream().write(error.putInt(0, error.capacity() - 4).put(5, (byte) 'X').array());
            } else {
                passed.write(frame);
            }
        }
        return passed.toByteArray();
    }

    private Void copy(Socket from, Socket to) throws IOException {
        byte[] buffer = new byte[8192];
        try (from; to) {
            for (int count = from.getInputStream().read(buffer); count > 0; count = from.getInputStream().read(buffer)) {
                if (takeDrop(new String(buffer, 0, count, ISO_8859_1))) {
                    break;
                }
                to.getOutputStream().write(withoutRefused(Arrays.copyOf(buffer, count), from));
            }
        }
        return null;
    }
}
