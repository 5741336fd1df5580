package holdfast.testing;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** A TCP relay to a cluster's first node, which can fail while the node keeps running. */
public final class Relay implements AutoCloseable {
    private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Socket> sockets = new ArrayList<>();
    private final int target;
    private boolean down;
    private String droppedKey = "";
    private int drops;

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

    private Void copy(Socket from, Socket to) throws IOException {
        byte[] buffer = new byte[8192];
        try (from; to) {
            for (int count = from.getInputStream().read(buffer); count > 0; count = from.getInputStream().read(buffer)) {
                if (takeDrop(new String(buffer, 0, count, ISO_8859_1))) {
                    break;
                }
                to.getOutputStream().write(buffer, 0, count);
            }
        }
        return null;
    }
}
