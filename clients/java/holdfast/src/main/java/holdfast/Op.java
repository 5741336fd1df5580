package holdfast;

/** The native protocol's operations. A reply has the op of its request. */
final class Op {
    static final char HELLO = 'H';
    static final char ACQUIRE = 'A';
    static final char RELEASE = 'R';
    static final char EXTEND = 'E';
    static final char CANCEL = 'C';
    static final char PING = 'P';
    static final char HOLDERS = 'Q';
    static final char DISABLE = 'D';
    static final char ENABLE = 'U';

    // Pushes.
    static final char CHALLENGE = 'P';
    static final char LOST = 'L';
    static final char MOVED = 'M';
    static final char CONTENDED = 'W';
    static final char NODES = 'N';

    private Op() {}
}
