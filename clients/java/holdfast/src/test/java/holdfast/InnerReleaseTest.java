package holdfast;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** A release that fails inside the work, and so ends it early. */
class InnerReleaseTest extends TryTestBase {
    enum Scope { WITH_LOCK, TRY_WITH_LOCK, LEAD, ASYNC_START, ASYNC_JOIN, ASYNC_STAGE }

    enum OwnRelease { CLOSE, DELAYED, JOINED, STAGE }

    /** Closing a client would wait for its releases. */
    @AfterEach
    void endOutage() {
        relay.up();
    }

    @ParameterizedTest
    @EnumSource
    void outageIsNotReportedAsFinishedWork(Scope scope) throws Exception {
        Grant inner = relayed.acquire(key + "-inner");
        relay.down();
        HoldfastException error = switch (scope) {
            case WITH_LOCK -> assertThrows(HoldfastException.class, () -> client.withLock(key, grant -> inner.close()));
            case TRY_WITH_LOCK -> assertThrows(HoldfastException.class, () -> client.tryWithLock(key, grant -> inner.close()));
            case LEAD -> assertThrows(HoldfastException.class, () -> client.lead(key, grant -> inner.close()));
            case ASYNC_START -> assertFails(HoldfastException.class, client.withLockAsync(key, grant -> {
                inner.close();
                return completedFuture("done");
            }));
            case ASYNC_JOIN -> assertFails(HoldfastException.class, client.withLockAsync(key, grant -> completedFuture(inner.releaseAsync().join())));
            case ASYNC_STAGE -> assertFails(HoldfastException.class, client.withLockAsync(key, grant -> inner.releaseAsync().thenRun(() -> { })));
        };
        assertUnfinished(NoActiveException.class, error);
        assertTrue(isFree());
    }

    @ParameterizedTest
    @CsvSource({"3, holdfast.UnauthorizedException", "5, holdfast.ServerException"})
    void refusalKeepsItsTypeAndCode(int code, Class<?> type) throws Exception {
        client.close();
        client = server.builder().addresses(relay.address()).build();
        ServerException error = assertThrows(ServerException.class,
                () -> other.withLock(key + "-outer", outer -> client.withLock(key, inner -> relay.refuse(key, code, 1))));
        assertUnfinished(type, error);
        assertEquals(code, error.code());
    }

    @Test
    void closedClientKeepsItsType() throws Exception {
        Grant inner = relayed.acquire(key + "-inner");
        relay.down();
        assertThrows(ReleaseFailedException.class, inner::close);
        relayed.close();
        assertUnfinished(ClosedException.class, assertThrows(ClosedException.class, () -> client.withLock(key, grant -> inner.close())));
    }

    @Test
    void failureOfBothReleasesIsNotReportedAsFinishedWork() throws Exception {
        NoActiveException error = assertThrows(NoActiveException.class,
                () -> relayed.withLock(key, outer -> relayed.withLock(key + "-inner", inner -> relay.down())));
        assertUnfinished(NoActiveException.class, error);
    }

    @Test
    void workThatHandlesTheInnerFailureIsFinished() {
        assertThrows(ReleaseFailedException.class, () -> relayed.withLock(key,
                outer -> assertThrows(ReleaseFailedException.class, () -> relayed.withLock(key + "-inner", inner -> relay.down()))));
    }

    @Test
    @SuppressWarnings("try")
    void joinedFailureStaysACompletionException() throws Exception {
        Exception ofCleanup = new Exception();
        CompletionException error = assertThrows(CompletionException.class, () -> client.withLock(key, outer -> {
            try (AutoCloseable cleanup = () -> {
                throw ofCleanup;
            }) {
                relayed.withLockAsync(key + "-inner", inner -> completedFuture(inOutage(inner))).join();
            }
        }));
        assertUnfinished(NoActiveException.class, assertInstanceOf(HoldfastException.class, error.getCause()));
        assertSame(ofCleanup, error.getSuppressed()[0]);
    }

    @Test
    void failureFromGetStaysAnExecutionException() {
        ExecutionException error = assertThrows(ExecutionException.class,
                () -> client.withLock(key, outer -> relayed.withLockAsync(key + "-inner", inner -> completedFuture(inOutage(inner))).get()));
        assertUnfinished(NoActiveException.class, assertInstanceOf(HoldfastException.class, error.getCause()));
    }

    @ParameterizedTest
    @EnumSource
    void releaseOfTheOwnGrantEndsTheWork(OwnRelease release) {
        switch (release) {
            case CLOSE -> assertThrows(ReleaseFailedException.class, () -> relayed.withLock(key, grant -> inOutage(grant).close()));
            case DELAYED -> assertThrows(ReleaseFailedException.class,
                    () -> relayed.withLock(key, grant -> inOutage(grant).releaseAfter(Duration.ofSeconds(1))));
            case JOINED -> assertInstanceOf(ReleaseFailedException.class, assertThrows(CompletionException.class,
                    () -> relayed.withLock(key, grant -> inOutage(grant).releaseAsync().join())).getCause());
            default -> assertFails(ReleaseFailedException.class, relayed.withLockAsync(key, grant -> inOutage(grant).releaseAsync()));
        }
    }

    @Test
    void releaseOfTheOwnGrantEndsTheWorkOnAClosedClient() {
        ClosedException error = assertThrows(ClosedException.class, () -> relayed.withLock(key, grant -> {
            assertThrows(ReleaseFailedException.class, inOutage(grant)::close);
            relayed.close();
            grant.close();
        }));
        assertTrue(error.isReleaseFailure(), error.toString());
    }

    @Test
    void releaseOfTheOwnGrantDoesNotEndTheOuterWork() {
        NoActiveException error = assertThrows(NoActiveException.class,
                () -> client.withLock(key, outer -> relayed.withLock(key + "-inner", inner -> inOutage(inner).close())));
        assertUnfinished(NoActiveException.class, error);
    }

    @Test
    void otherErrorsPassUnchanged() {
        NoActiveException error = new NoActiveException("of an inner acquire");
        assertSame(error, assertThrows(NoActiveException.class, () -> client.withLock(key, grant -> {
            throw error;
        })));
    }

    @Test
    void subclassOfCompletionExceptionKeepsItsType() {
        CompletionException error = new CompletionException(new ReleaseFailedException("of an inner lock")) {
            private static final long serialVersionUID = 1;
        };
        assertSame(error, assertThrows(CompletionException.class, () -> client.withLock(key, grant -> {
            throw error;
        })));
    }

    private Grant inOutage(Grant grant) {
        assertDoesNotThrow(relay::down);
        return grant;
    }

    private static void assertUnfinished(Class<?> type, HoldfastException error) {
        assertFalse(error.isReleaseFailure(), error.toString());
        assertEquals(type, error.getClass());
        assertTrue(assertInstanceOf(HoldfastException.class, error.getSuppressed()[0]).isReleaseFailure());
    }
}
