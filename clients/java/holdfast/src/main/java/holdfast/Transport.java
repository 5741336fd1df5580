package holdfast;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;

/** A non-blocking byte stream. This class is plain TCP, and {@link TlsTransport} adds TLS. */
class Transport {
    /** The JDK copies through a direct buffer that it keeps. With writes no larger than the first read, it never needs another. */
    private static final int MAX_WRITE = 64 << 10;

    final SocketChannel channel;

    Transport(SocketChannel channel) {
        this.channel = channel;
    }

    /** Reads what has arrived. Returns the number of bytes, or -1 at the end of the stream. */
    int read(ByteBuffer input) throws IOException {
        return channel.read(input);
    }

    /** Whether another read may have a result although the socket is not readable. */
    boolean hasBufferedInput() {
        return false;
    }

    /** Writes as much as it can. */
    void write(ByteBuffer output) throws IOException {
        int end = output.limit();
        boolean full = false;
        while (output.hasRemaining() && !full) {
            output.limit(Math.min(end, output.position() + MAX_WRITE));
            channel.write(output);
            full = output.hasRemaining();
            output.limit(end);
        }
    }

    void close() throws IOException {
        channel.close();
    }

    /** Returns what the selector should wait for. */
    int interestOps(boolean hasOutput) {
        return SelectionKey.OP_READ | (hasOutput ? SelectionKey.OP_WRITE : 0);
    }
}
