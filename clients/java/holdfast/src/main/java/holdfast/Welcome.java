package holdfast;

/** What a node states about itself in response to a hello. {@code cluster} and {@code instance} are empty if unknown. */
record Welcome(boolean active, String node, long defaultLease, String instance, int features, long grace, String cluster) {
    static final int OPTIONS = 1;
    static final int LOSSLESS = 2;
    static final int HOLDERS = 4;
    static final int WEIGHTS = 8;
    static final int OWNERS = 16;

    boolean has(int feature) {
        return (features & feature) == feature;
    }
}
