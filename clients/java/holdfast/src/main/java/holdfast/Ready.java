package holdfast;

/** Waits for a connection to the active node. */
final class Ready extends Call<Boolean> {
    private final long limit;

    Ready(Core core, long limit) {
        super(core);
        this.limit = limit;
    }

    @Override
    String name() {
        return "connect";
    }

    @Override
    long outageLimit() {
        return limit;
    }

    @Override
    boolean hasCallersLimit() {
        return true;
    }

    @Override
    void sendTo(Connection connection) {
        succeed(true);
    }

    @Override
    void handle(Request answered, Reply reply) {
        throw new IllegalStateException("it sends no request");
    }

    @Override
    void onUnreachable(boolean refused) {
        if (refused) {
            giveUp();
        }
    }
}
