"""Locks on several keys, acquired and released as one."""

import asyncio
from collections.abc import Awaitable, Iterable, Sequence

from . import _errors
from ._attempt import ANSWER_TIME, Attempt
from ._config import Wish
from ._core import Cleanup, Core
from ._hold import Hold, Owner
from ._waiting import now

CANCELLED_CLEANUP_TIME = 1.0  # how long a cancelled acquire waits for its releases
MAX_AHEAD = 256  # keys that are tried together


def ordered(keys: Iterable[str]) -> list[str]:
    """Returns the keys in the order in which all Holdfast clients acquire them: by code point, which is by UTF-8 bytes."""
    if isinstance(keys, str):
        raise TypeError("keys: a string; must be a list of keys, or use lock() for one")
    result = sorted(keys)
    if not result:
        raise ValueError("keys: none; give at least one")
    for key, following in zip(result, result[1:]):
        if key == following:
            raise ValueError(f"keys: {key!r} is listed twice")
    return result


class Group:
    """Offers what a Hold does, for several. It is held only while all of them are."""

    def __init__(self, core: Core) -> None:
        self.core = core
        self.claim: Owner | None = None  # from the start of the acquire
        self._holds: list[Hold] = []
        self._owner: Owner | None = None  # from the last grant to the first loss
        self._cleanups: list[Cleanup] = []

    async def acquire(self, wishes: Sequence[Wish], wait: float | None, owner: Owner) -> Group:
        """Acquires all keys or none. While it waits for one it holds only earlier ones, so no cycle can form."""
        self.claim = owner
        try:
            await self._acquire_each(wishes, None if wait is None else now() + wait)
        except BaseException as error:
            self.abandon()
            if isinstance(error, Exception):
                await self._await_cleanup(self.core.config.release_retry)
            elif isinstance(error, asyncio.CancelledError):
                await self._await_cleanup(CANCELLED_CLEANUP_TIME)
            raise
        for hold, wish in zip(self._holds, wishes):
            hold.set_auto_extend(wish.auto_extend)
        self._owner = owner
        return self

    async def _acquire_each(self, wishes: Sequence[Wish], deadline: float | None) -> None:
        ahead = MAX_AHEAD
        has_reached_node = False  # then a wait outlasts an outage
        while len(self._holds) < len(wishes):
            left = None if deadline is None else round(max(deadline - now(), 0), 3)
            self._holds.append(await self._take(wishes[len(self._holds)], left, has_reached_node))
            has_reached_node = True
            later = wishes[len(self._holds):len(self._holds) + ahead]
            # Two calls that cannot wait could each take one of the keys, and both fail.
            if len(later) > 1 and (deadline is None or now() < deadline):
                kept = await self._try_together(later, deadline)
                ahead = min(2 * kept + 2, MAX_AHEAD)  # under contention, most of a large batch is released again
            if len(self._holds) == len(wishes) and not self.held:
                if left == 0:
                    raise _errors.NotAcquiredError("keys not acquired: one was lost before the last was granted")
                self.abandon()
                self._holds = []

    async def _take(self, wish: Wish, wait: float | None, queued: bool = False) -> Hold:
        attempt = Attempt(self.core, wish, wait, self, queued)
        try:
            hold = await attempt.run()
        finally:
            self._cleanups.append(attempt.cleanup)
        hold.set_auto_extend(True)
        return hold

    async def _try_together(self, wishes: Sequence[Wish], deadline: float | None) -> int:
        """Keeps the keys before the first that it does not get, and returns their number. That one is then asked for
        alone, which reports any error."""
        granted: dict[int, Hold] = {}

        async def try_one(index: int, wish: Wish) -> None:
            granted[index] = await self._take(wish._replace(blockers=(), enclosing=()), 0)  # they are for a wait

        kept = 0
        try:
            async with asyncio.timeout(None if deadline is None else deadline + ANSWER_TIME - now()):
                await asyncio.gather(*(try_one(*entry) for entry in enumerate(wishes)), return_exceptions=True)
            while kept in granted:
                self._holds.append(granted.pop(kept))
                kept += 1
        except TimeoutError:
            outage = _errors.NoActiveError("no active node: no response")
            raise _errors.NotAcquiredError(f"keys not acquired within the wait: {outage}") from outage
        finally:
            self._cleanups += [hold.abandon() for hold in granted.values()]
        return kept

    async def _await_cleanup(self, timeout: float) -> None:
        """Waits for the background releases, unless no node can take them. They go on after the timeout."""
        pending = [task for task in self._cleanups if task is not None]
        if pending and self.core.roster.pick() is not None:
            await asyncio.wait(pending, timeout=timeout)

    @property
    def token(self) -> int:
        raise AttributeError("a lock on several keys has a token for each: use lock.tokens[key]")

    @property
    def tokens(self) -> dict[str, int]:
        return {hold.key: hold.token for hold in self._holds}

    @property
    def slot(self) -> int | None:
        if any(hold.slot is not None for hold in self._holds):
            raise AttributeError("a lock on several semaphores has a slot for each: use lock.slots[key]")
        return None

    @property
    def slots(self) -> dict[str, int | None]:
        return {hold.key: hold.slot for hold in self._holds}

    @property
    def slot_numbers(self) -> tuple[int, ...]:
        if any(hold.slot_numbers for hold in self._holds):
            raise AttributeError("a lock on several semaphores has slot numbers for each: use lock.slot_numbers_by_key[key]")
        return ()

    @property
    def slot_numbers_by_key(self) -> dict[str, tuple[int, ...]]:
        return {hold.key: hold.slot_numbers for hold in self._holds}

    @property
    def held(self) -> bool:
        return all(hold.held for hold in self._holds)

    @property
    def until(self) -> float:
        return min(hold.until for hold in self._holds)

    @property
    def ended(self) -> _errors.NotHeldError | None:
        return next((hold.ended for hold in self._holds if hold.ended is not None), None)

    @property
    def released(self) -> bool:
        return all(hold.released for hold in self._holds)

    def check(self) -> None:
        for hold in self._holds:
            hold.check()

    async def extend(self, lease_ms: int) -> None:
        await _complete(hold.extend(lease_ms) for hold in self._holds)

    def set_delay(self, delay_ms: int) -> None:
        for hold in self._holds:
            hold.set_delay(delay_ms)

    async def release(self) -> None:
        try:
            await _complete(hold.release() for hold in self._holds)
        finally:
            self.abandon()  # those whose release was cancelled before it began

    def abandon(self) -> None:
        self._cleanups += [hold.abandon() for hold in self._holds]

    def _lost(self, error: _errors.LockLostError) -> None:
        owner, self._owner = self._owner, None
        if owner is not None:
            owner._lost(error)

    def _contended(self, waiters: int) -> None:
        """A group does not ask for contention notices."""


async def _complete(calls: Iterable[Awaitable[None]]) -> None:
    """Runs all calls to their end and raises the most important error: a loss, if there was one."""
    results = await asyncio.gather(*calls, return_exceptions=True)
    errors = [result for result in results if isinstance(result, BaseException)]
    failures = [error for error in errors if type(error) is not _errors.NotHeldError]
    if failures:
        raise max(failures, key=lambda error: isinstance(error, _errors.LockLostError))
    if len(errors) == len(results):  # otherwise this was the retry of a release that had partly succeeded
        raise errors[0]
