"""A lock that was granted: until when it is held, and how it is kept."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Protocol

from . import _errors, _wire
from ._config import Wish
from ._connection import Call, Connection
from ._core import Core
from ._observe import EventKind, report
from ._trip import TRY_TIME, Trip
from ._waiting import now

# How long a bound lock counts as held without a connection: a little less than
# the server's default grace of 5 s.
BOUND_GRACE = 4.0


class Owner(Protocol):
    """Who is told about a lock."""

    def _lost(self, error: _errors.LockLostError) -> None: ...

    def _contended(self, waiters: int) -> None: ...


class Hold:
    """One grant. It ends by a release or by being lost, and is not used again."""

    def __init__(
        self, core: Core, wish: Wish, ticket: bytes, call: Call, reply: _wire.Reply, owner: Owner
    ) -> None:
        self.key = wish.key
        self.token = reply.token
        self.ended: _errors.NotHeldError | None = None
        self.until = call.base + reply.lease_ms / 1000  # surely held until then

        self.core = core
        self._wish = wish
        self._ticket = ticket
        self._owner = owner
        self._turn = asyncio.Lock()  # of two extensions that overlap nobody could tell which lease stands
        self._lease_ms = wish.lease_ms  # as asked for last; 0 = the server's default
        self._lease = reply.lease_ms / 1000  # as granted last
        self._auto_extend = wish.auto_extend
        self._extension: Call | None = None  # the latest
        self._extended_at = 0.0  # sending of the latest that was answered
        self._extend_at = call.base + self._lease / 3 if wish.auto_extend else 0.0  # 0 = not by itself
        self._max_until = now() + wish.max_hold if wish.auto_extend else 0.0  # 0 = no bound
        self._timer: asyncio.TimerHandle | None = None
        self._carriers: set[Connection] = set()  # the connections that a tied lock may be on
        self._drops = 0  # how many of them have ended
        self._adrift = False  # a tied lock that looks for another connection
        self._owed = False  # released in vain: the next release tries again
        self._unsure = False  # a release was sent whose outcome nobody knows

        self._report("granted")
        self._bound_hold()
        core.register(self)
        self._arm()
        self._add_carrier(call.connection)

    def _report(self, kind: EventKind, error: Exception | None = None) -> None:
        report(self.core.config.observer, kind, key=self.key, token=self.token, error=error)

    @property
    def held(self) -> bool:
        """Looks at the clock itself: a process that was stopped beyond `until` hears of it from the first call."""
        return self.ended is None and now() < self.until

    @property
    def tokens(self) -> dict[str, int]:
        return {self.key: self.token}

    def check(self) -> None:
        """Raises if the lock is not held."""
        if self.ended is None and now() >= self.until:
            self._expire()
        if self.ended is not None:
            raise self.ended.with_traceback(None)

    # The end.

    def lose(self, reason: str) -> None:
        if self.ended is None:
            error = _errors.LockLostError(self.key, self.token, reason)
            self._end(error)
            self._report("lost", error)
            self._owner._lost(error)

    def _end(self, error: _errors.NotHeldError) -> None:
        self.ended = error
        self.core.forget(self)
        if self._timer is not None:
            self._timer.cancel()

    def _expire(self) -> None:
        if self._max_until and self.until >= self._max_until:
            self.core.give_back(self._wish, self.token)  # the server's lease may run on
            self.lose(_errors.HELD_TOO_LONG)
        else:
            self.lose(_errors.EXPIRED)

    def told(self, push: _wire.Reply) -> None:
        """Acts on what the server said about the lock."""
        if push.kind == _wire.IS_CONTENDED:
            if self._wish.flags & _wire.CONTENDED and push.waiters:  # else another handle of the same grant has asked
                self._owner._contended(push.waiters)
        elif push.reason == "X":
            self._expire()
        else:
            self.lose(_errors.LOST_REASONS.get(push.reason, _errors.DENIED))

    async def release(self) -> None:
        """Gives the lock back. It counts as released from the call on. A cancellation does not cut the release short:
        it goes on in the background."""
        if not self._owed:
            try:
                self.check()
            except _errors.LockLostError as error:
                if error.reason == _errors.EXPIRED and not self._unsure and not self.core.roster.closing:
                    self._unsure = True
                    self.core.give_back(self._wish, self.token)  # the server may hold it for a little longer
                raise
            self._end(_errors.NotHeldError(f"lock {self.key!r} was released before"))
        self._owed = False
        trip = Trip(self.core.roster, now() + self.core.config.release_retry, patient=True, excused=True)
        self.core.releasing.add(self.token)
        try:
            with self.core.calling():
                await self.core.release(self._wish.raw_key, self.token, trip, self._unsure, named=self._wish.is_named)
            self._report("released")
        except asyncio.CancelledError:
            self.core.give_back(self._wish, self.token)
            raise
        except _errors.NotHeldError:
            raise
        except _errors.HoldfastError:
            self._owed = self._unsure = True
            raise
        finally:
            self.core.releasing.discard(self.token)

    def abandon(self) -> None:
        """Releases the lock in the background, if it is still held."""
        if self.ended is None:
            self._end(_errors.NotHeldError(f"lock {self.key!r} was released before"))
            self._report("released")
            self.core.give_back(self._wish, self.token)

    # Its lease.

    def set_auto_extend(self, on: bool) -> None:
        if on != self._auto_extend:
            self._auto_extend = on
            self._extend_at = self.until - self._lease * 2 / 3 if on else 0.0
            self._arm()

    def _bound_hold(self) -> None:
        """Ends the lock with its longest hold."""
        if self._max_until and self.until >= self._max_until:
            self.until, self._extend_at = self._max_until, 0.0

    def _arm(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self.ended is None:
            due = min(self._extend_at or self.until, self.until)
            self._timer = self.core.loop.call_later(max(due - now(), 0), self._ring)

    def _ring(self) -> None:
        if now() >= self.until:
            self._expire()
            return
        if self._extend_at and now() >= self._extend_at:
            self._extend_at = 0.0
            self.core.ensure(self._keep)
        self._arm()

    async def _keep(self) -> None:
        """Extends the lock by itself."""
        lease_ms = self._lease_ms
        left = self._max_until - now()
        if self._max_until and left < self._lease:
            lease_ms = max(1, int(left * 1000) + 1)
        try:
            await self.extend(lease_ms, self._retry_time)
        except _errors.NotHeldError:
            pass  # whoever holds it has been told
        except _errors.HoldfastError:
            self._extend_at = now() + self._retry_time if self._auto_extend else 0.0
            self._arm()

    @property
    def _retry_time(self) -> float:
        """How long an extension by itself waits for its answer: there must be time for another."""
        return min(max(self._lease / 6, 0.01), TRY_TIME)

    async def extend(self, lease_ms: int, patience: float = TRY_TIME) -> None:
        """Sets the lease from now on, trying until the lock is lost. It is never taken anew. After `patience` seconds
        without an answer another connection is asked as well."""
        async with self._turn:
            began = now()
            trip = Trip(self.core.roster, patient=True)
            with self.core.calling():
                while True:
                    self.check()
                    trip.until = self.until
                    try:
                        call = self._ask(await trip.route(), lease_ms)
                        await call.wait(min(call.sent + patience, self.until))
                        if self._extended_at >= began:
                            return
                        self.check()
                        await trip.retry(call)
                    except _errors.NoActiveError:
                        self.check()
                        raise

    def _ask(self, connection: Connection, lease_ms: int) -> Call:
        until = now() + (lease_ms or connection.welcome.default_lease_ms) / 1000
        if until < self.until:  # right whether or not the shorter lease comes to stand
            self.until = until
            self._arm()
        self._add_carrier(connection)
        call = self._extension = connection.extend(self._wish.raw_key, self.token, lease_ms)
        call.on_answer = partial(self._extended, lease_ms)
        return call

    def _extended(self, lease_ms: int, call: Call) -> None:
        """Acts on an answer, also on one that came late."""
        reply = call.reply
        if reply is None or reply.kind not in (_wire.EXTENDED, _wire.EXTEND_NOT_HELD):
            return
        if reply.kind == _wire.EXTEND_NOT_HELD:
            self.lose(_errors.DENIED)
        elif self.ended is not None:
            if isinstance(self.ended, _errors.LockLostError):  # here, before the server heard of the extension
                self.core.give_back(self._wish, self.token)
        elif call.sent >= self._extended_at:  # else the lease of a later one stands
            self._prolong(call, lease_ms, reply.lease_ms / 1000)
        if self._extension is not None:
            self._extension.rouse()

    def _prolong(self, call: Call, lease_ms: int, lease: float) -> None:
        self._extended_at, self._lease_ms, self._lease = call.sent, lease_ms, lease
        self.until = call.sent + lease
        self._report("extended")
        if self._auto_extend:
            self._extend_at = call.sent + lease / 3
        self._bound_hold()
        self._arm()

    # Its connection, if it is tied to one: bound to it, or told over it that others wait.

    @property
    def is_tied(self) -> bool:
        return bool(self._wish.flags & (_wire.BOUND | _wire.CONTENDED))

    def _add_carrier(self, connection: Connection) -> None:
        """The server moves a tied lock with every acquire or extend, whether or not its response arrives."""
        if self.is_tied:
            self._carriers.add(connection)
            if not connection.alive:
                self.cast_off(connection)

    def cast_off(self, connection: Connection) -> None:
        """Moves a tied lock away from a connection that has ended, or does not lead to the active any more."""
        if connection not in self._carriers:
            return
        self._carriers.remove(connection)
        self._drops += 1
        if not self._adrift and self.ended is None:
            self._adrift = True
            self.core.spawn(self._moor())

    async def _moor(self) -> None:
        """Asks for the lock by its ticket on another connection: one that is bound before the server gives it up."""
        is_bound = bool(self._wish.flags & _wire.BOUND)
        trip = Trip(self.core.roster, now() + BOUND_GRACE if is_bound else self.until, patient=True)
        wish = self._wish
        flags = wish.flags | _wire.TRY | _wire.RETRY
        try:
            while self.ended is None:
                connection = await trip.route()
                drops = self._drops
                self._add_carrier(connection)
                call = connection.acquire(wish.raw_key, flags, self._lease_ms, 0, wish.slots, self._ticket)
                await trip.answer(call)
                reply = call.reply
                if reply is None or reply.is_moved or reply.is_error:
                    call.on_answer = partial(self.core.refuse, wish)
                    await trip.retry(call)
                    continue
                if reply.kind == _wire.GRANTED and reply.token == self.token:
                    if drops == self._drops:  # else the lock may have moved on to the carrier that ended
                        return
                    continue
                if reply.kind == _wire.GRANTED:  # the old grant had ended, and this is a new one
                    self.core.give_back(wish, reply.token)
                self.lose(_errors.DENIED)
        except _errors.HoldfastError:
            if is_bound and not self.core.roster.closing:
                self.lose(_errors.CONNECTION_LOST)
        finally:
            self._adrift = False
