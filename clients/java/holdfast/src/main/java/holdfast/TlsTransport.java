package holdfast;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;

/** TLS over a non-blocking socket. It sends no application data before the server's certificate and name are verified. */
final class TlsTransport extends Transport {
    private static final byte ALERT_RECORD = 21;
    private static final byte HANDSHAKE_RECORD = 22;

    private final SSLEngine engine;
    private final Handshake handshake;
    private final Core core;
    private final Runnable resume;
    private final ByteBuffer netInput;
    private final ByteBuffer netOutput;
    private boolean verifying; // a worker runs the engine's tasks
    private boolean answered;
    private boolean ended;

    /** {@code resume} runs on the I/O thread when the transport can go on after a task. */
    TlsTransport(SocketChannel channel, SSLContext context, Address peer, Handshake handshake, Core core, Runnable resume)
            throws SSLException {
        super(channel);
        this.handshake = handshake;
        this.core = core;
        this.resume = resume;
        engine = context.createSSLEngine(peer.host(), peer.port());
        engine.setUseClientMode(true);
        SSLParameters parameters = engine.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS"); // by default Java accepts a certificate for any name
        engine.setSSLParameters(parameters);
        netInput = ByteBuffer.allocate(2 * engine.getSession().getPacketBufferSize());
        netOutput = ByteBuffer.allocate(2 * engine.getSession().getPacketBufferSize()).flip();
        engine.beginHandshake();
    }

    @Override
    int read(ByteBuffer input) throws IOException {
        int start = input.position();
        int received = channel.read(netInput);
        handshake.onRead(received);
        ended |= received < 0;
        if (received > 0 && !answered) {
            answered = true;
            checkProtocol(netInput.get(0));
        }
        netInput.flip();
        while (advanceHandshake() && netInput.hasRemaining()) {
            SSLEngineResult.Status status = step(false, netInput, input);
            if (status != SSLEngineResult.Status.OK) {
                ended |= status == SSLEngineResult.Status.CLOSED;
                break;
            }
        }
        netInput.compact();
        int count = input.position() - start;
        return count == 0 && ended && !verifying ? -1 : count;
    }

    @Override
    boolean hasBufferedInput() {
        return netInput.position() > 0 || ended;
    }

    @Override
    void write(ByteBuffer output) throws IOException {
        while (flush() && advanceHandshake() && output.hasRemaining() && engine.getHandshakeStatus() != HandshakeStatus.NEED_UNWRAP) {
            wrap(output);
        }
    }

    @Override
    int interestOps(boolean hasOutput) {
        if (verifying) {
            return 0;
        }
        return engine.getHandshakeStatus() == HandshakeStatus.NEED_WRAP ? SelectionKey.OP_WRITE : super.interestOps(netOutput.hasRemaining());
    }

    @Override
    void close() throws IOException {
        handshake.onEnd();
        super.close();
    }

    private void checkProtocol(byte first) throws SSLException {
        if (first != HANDSHAKE_RECORD && first != ALERT_RECORD) {
            throw new SSLException(core.config.describePlainPeer());
        }
    }

    /** Does what the handshake needs, other than reading. Returns false if it has to wait. */
    private boolean advanceHandshake() throws IOException {
        while (!verifying && engine.getHandshakeStatus() == HandshakeStatus.NEED_WRAP) {
            if (!flush()) {
                return false;
            }
            wrap(ByteBuffer.allocate(0));
        }
        if (!verifying && engine.getHandshakeStatus() == HandshakeStatus.NEED_TASK) {
            verifying = true;
            core.workers.blocking.execute(this::runTasks);
        }
        return !verifying;
    }

    private void runTasks() {
        for (Runnable task = engine.getDelegatedTask(); task != null; task = engine.getDelegatedTask()) {
            task.run();
        }
        core.loop.execute(() -> {
            verifying = false;
            resume.run();
        });
    }

    private void wrap(ByteBuffer output) throws IOException {
        SSLEngineResult.Status status = step(true, output, netOutput.compact());
        netOutput.flip();
        flush();
        if (status != SSLEngineResult.Status.OK) {
            throw new SSLException("the TLS session has ended");
        }
    }

    private SSLEngineResult.Status step(boolean wrap, ByteBuffer from, ByteBuffer to) throws SSLException {
        try {
            SSLEngineResult result = wrap ? engine.wrap(from, to) : engine.unwrap(from, to);
            if (result.getHandshakeStatus() == HandshakeStatus.FINISHED) {
                handshake.onEnd();
            }
            return result.getStatus();
        } catch (RuntimeException e) { // such as that of a trust manager; it must end only this connection
            throw new SSLException(e);
        }
    }

    private boolean flush() throws IOException {
        super.write(netOutput);
        return !netOutput.hasRemaining();
    }
}
