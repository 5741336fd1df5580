package holdfast;

/** The lock has already been released. */
public final class ReleasedException extends HoldfastException {
    private static final long serialVersionUID = 1;

    /** Creates the exception, for example for a mock. */
    public ReleasedException(String key) {
        super("the lock \"" + key + "\" has already been released");
    }
}
