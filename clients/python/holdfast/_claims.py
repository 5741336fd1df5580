"""Which grant a thread or task means when it uses a lock object.

Once a lease has expired, another caller can acquire the same object. The first must not see the new token or release the
new grant, so each keeps a claim on its own. A caller without one uses that of the task that created it, or else the latest:
one thread may acquire a lock and another release it.
"""

from __future__ import annotations

import asyncio
import weakref
from contextvars import ContextVar
from typing import TYPE_CHECKING

from ._errors import LockLostError, NotHeldError
from ._group import Group
from ._hold import Hold

if TYPE_CHECKING:
    from ._lock import BaseLock

Grant = Hold | Group

MAX_ANCESTORS = 8  # tasks may create tasks without end

# The callers that have made claims in this context, innermost first. New tasks inherit it.
_ancestors: ContextVar[tuple[weakref.ref[object], ...]] = ContextVar("holdfast callers", default=())


class Claim:
    """One caller's use of a lock object."""

    def __init__(self, lock: BaseLock) -> None:
        self.lock = lock
        self.grant: Grant | None = None
        self.released: Grant | None = None  # the last grant that the program is done with
        self.in_block = False  # of `with` or `async with`
        self.exit_watch: object = None  # threads only: see _exit.py

        # asyncio only.
        self.body: asyncio.Task[object] | None = None  # runs the block
        self.cancelling = 0  # how often that task had been cancelled before
        self.interrupted = False  # it was cancelled because the lock is lost

    @property
    def is_open(self) -> bool:
        return self.in_block or self.grant is not self.released

    @property
    def granted(self) -> Grant:
        if self.grant is None:
            raise NotHeldError(f"lock {self.lock.key!r} was never acquired")
        return self.grant

    def _lost(self, error: LockLostError) -> None:
        self.lock._lost(self, error)

    def _contended(self, waiters: int) -> None:
        self.lock._contended(waiters)


class Claims:
    """The claims on one lock object, by thread or task."""

    def __init__(self) -> None:
        self._by_caller: weakref.WeakKeyDictionary[object, Claim] = weakref.WeakKeyDictionary()

    def bind(self, caller: object, claim: Claim) -> None:
        self._by_caller[caller] = claim
        reference, ancestors = weakref.ref(caller), _ancestors.get()
        if reference not in ancestors:
            _ancestors.set((reference, *ancestors[:MAX_ANCESTORS]))

    def own(self, caller: object) -> Claim | None:
        claim = None if caller is None else self._by_caller.get(caller)
        return claim if claim is not None and claim.is_open else None

    def find(self, caller: object) -> Claim | None:
        """Returns the caller's own claim, or the one that it inherited."""
        return self.own(caller) or next(filter(None, (self.own(ancestor()) for ancestor in _ancestors.get())), None)
