package holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.mockito.ArgumentMatchers.any;
import static org.mockito.ArgumentMatchers.eq;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.mockingDetails;
import static org.mockito.Mockito.when;

import holdfast.FencedLock;
import holdfast.FencedReadWriteLock;
import holdfast.Follower;
import holdfast.Grant;
import holdfast.Grants;
import holdfast.Holdfast;
import holdfast.HoldfastBuilder;
import holdfast.NotAcquiredException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class MockitoTest {
    @ParameterizedTest
    @ValueSource(classes = {FencedLock.class, FencedReadWriteLock.class, Follower.class, Grants.class, Holdfast.Result.class, HoldfastBuilder.class})
    void typeCanBeMocked(Class<?> type) {
        assertTrue(mockingDetails(mock(type)).isMock());
    }

    @Test
    void mockThrowsAConstructedError() throws Exception {
        Holdfast holdfast = mock(Holdfast.class);
        when(holdfast.acquire("job")).thenThrow(new NotAcquiredException("busy"));
        assertThrows(NotAcquiredException.class, () -> holdfast.acquire("job"));
    }

    @Test
    void workRunsWithAMockedGrant() throws Exception {
        Grant grant = mock(Grant.class);
        when(grant.token()).thenReturn(8L);
        Holdfast holdfast = mock(Holdfast.class);
        when(holdfast.callWithLock(eq("job"), any())).thenAnswer(call -> call.<Holdfast.Computation<?, ?>>getArgument(1).call(grant));
        assertEquals(8L, holdfast.callWithLock("job", Grant::token));
    }
}
