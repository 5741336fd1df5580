package holdfast;

import java.io.EOFException;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.Objects;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** A socket that carries frames. Frames that are sent in one round of the loop share a write. */
final class Wire {
    private static final int BUFFER = 64 << 10; // holds a partial frame and a TLS record
    private static final int MAX_UNSENT = 8 << 20;

    private final Connection connection;
    private final Transport transport;
    private final SelectionKey key;
    private final ByteBuffer input = ByteBuffer.allocate(BUFFER);
    private ByteBuffer output = ByteBuffer.allocate(BUFFER);
    private boolean unflushed;

    /** Starts to connect. Frames may be sent at once. */
    Wire(Core core, Connection connection, InetAddress ip, @Nullable SSLContext tls) throws IOException {
        this.connection = connection;
        SocketChannel channel = SocketChannel.open();
        try {
            channel.configureBlocking(false);
            channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
            Runnable ready = this::onReady;
            Address address = connection.address;
            Address peer = new Address(Objects.requireNonNullElse(core.config.tlsServerName(), address.host()), address.port());
            transport = tls == null ? new Transport(channel) : new TlsTransport(channel, tls, peer, new Handshake(core, address), core, ready);
            boolean connected = channel.connect(new InetSocketAddress(ip, address.port()));
            key = channel.register(core.loop.selector, connected ? SelectionKey.OP_WRITE : SelectionKey.OP_CONNECT, ready);
        } catch (IOException | RuntimeException | Error e) {
            channel.close();
            throw e;
        }
    }

    void send(Frame frame, int id) {
        if (output.remaining() < frame.size()) {
            output = ByteBuffer.allocate(2 * output.capacity()).put(output.flip());
        }
        frame.writeTo(output, id);
        unflushed = true;
    }

    /** Whether a write is due at the end of this round. */
    boolean isUnflushed() {
        return unflushed;
    }

    /** Whether new calls should wait until the node has read more. */
    boolean isCongested() {
        return output.position() >= MAX_UNSENT;
    }

    void flush() {
        unflushed = false;
        if (!transport.channel.isConnected() || !key.isValid()) {
            return;
        }
        try {
            transport.write(output.flip());
            output = output.capacity() > BUFFER && !output.hasRemaining() ? ByteBuffer.allocate(BUFFER) : output.compact();
            key.interestOps(transport.interestOps(output.position() > 0));
        } catch (IOException e) {
            connection.close(e);
        }
    }

    void close() {
        try {
            transport.close();
        } catch (IOException _) {
            // The descriptor is released in any case.
        }
    }

    private void onReady() {
        try {
            if (key.isValid() && (transport.channel.isConnected() || transport.channel.finishConnect())) {
                read();
                flush();
            }
        } catch (IOException e) {
            connection.close(e);
        }
    }

    private void read() throws IOException {
        int count;
        do {
            count = transport.read(input);
            if (count < 0) {
                throw new EOFException("closed by the node");
            }
            input.flip();
            for (Reply reply = Reply.decode(input); reply != null && key.isValid(); reply = Reply.decode(input)) {
                connection.receive(reply);
            }
            input.compact();
        } while (count > 0 && key.isValid() && transport.hasBufferedInput());
    }
}
