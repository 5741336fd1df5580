"""Waiting for something, or for a time, without a task for it.

Times are those of time.monotonic(): some event loops have a clock of their own
that stands still while a callback runs.
"""

from __future__ import annotations

import asyncio
import importlib.machinery
import importlib.util
import random
from collections.abc import Callable
from contextvars import Context, copy_context
from functools import partial

__all__ = ["Bell", "Pauses", "Timer", "Timers", "now", "wait_until", "wake"]

# From a private copy of the module, because a lease must not be judged by a clock that a library such as freezegun has replaced.
now: Callable[[], float] = importlib.util.module_from_spec(
    importlib.machinery.ModuleSpec("time", importlib.machinery.BuiltinImporter())
).monotonic

FIRST_PAUSE = 0.05
LONGEST_PAUSE = 0.2

START_DELAY = 0.05  # longer than most requests take, and than many locks are held


class Pauses:
    """How long to wait before each next try: longer each time, and no two clients' are the same."""

    def __init__(self, first: float = FIRST_PAUSE) -> None:
        self._first = first
        self._made = 0

    def next(self) -> float:
        pause = min(self._first * (1 << self._made), LONGEST_PAUSE)
        self._made = min(self._made + 1, 8)
        return random.uniform(0.8, 1.2) * pause


class Timer:
    """Calls back at `due` and never before, although an event loop's own timers may fire early."""

    __slots__ = ("_callback", "_context", "_due", "_handle", "_unstarted")

    def __init__(self, due: float, callback: Callable[[], object], unstarted: dict[Timer, None] | None = None) -> None:
        """It starts at once, or else it is added to `unstarted`, whose owner starts it."""
        self._due = due
        self._callback = callback
        self._context = copy_context()
        self._handle: asyncio.Handle | None = None
        self._unstarted = unstarted
        if unstarted is None:
            self.start()
        else:
            unstarted[self] = None

    def start(self) -> None:
        # The event loop keeps the context of a cancelled handle until it is due, so that gets an empty one.
        self._handle = asyncio.get_running_loop().call_later(max(self._due - now(), 0), self._fire, context=Context())

    def cancel(self) -> None:
        if self._handle is not None:
            self._handle.cancel()
        elif self._unstarted is not None:
            self._unstarted.pop(self, None)

    def _fire(self) -> None:
        if now() < self._due:
            self.start()
        else:
            self._context.run(self._callback)


class Timers:
    """Makes timers that are cheap to cancel soon: they reach the event loop only after START_DELAY."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._unstarted: dict[Timer, None] = {}
        self._scheduled = False

    def call_at(self, due: float, callback: Callable[[], object]) -> Timer:
        if due - now() < 2 * START_DELAY:
            return Timer(due, callback)
        if not self._scheduled:
            self._scheduled = True
            self._loop.call_later(START_DELAY, self._start_all)
        return Timer(due, callback, self._unstarted)

    def call_detached(self, due: float, callback: Callable[[], object]) -> None:
        """Like `call_at`, for a timer that outlasts its call: it does not keep the caller's context variables alive."""
        Context().run(self.call_at, due, callback)

    def _start_all(self) -> None:
        for timer in self._unstarted:
            timer.start()
        self._unstarted.clear()
        self._scheduled = False


def wake(future: asyncio.Future[bool], reason: bool) -> None:
    if not future.done():
        future.set_result(reason)


async def wait_until(future: asyncio.Future[bool], until: float | None, call_at: Callable[..., Timer] = Timer) -> bool:
    """Waits for future, which gets False if until comes first."""
    if until is None:
        return await future
    timer = call_at(until, partial(wake, future, False))
    try:
        return await future
    finally:
        timer.cancel()


class Bell:
    """Wakes everybody who waits for it at the moment, in the order in which they came."""

    __slots__ = ("_also", "_waiting")

    def __init__(self, also: Bell | None = None) -> None:
        """`also` rings whenever this one does."""
        self._also = also
        self._waiting: dict[asyncio.Future[bool], None] = {}

    def ring(self) -> None:
        for future in self._waiting:
            wake(future, True)
        if self._also is not None:
            self._also.ring()

    async def wait(self, until: float | None = None) -> bool:
        """Returns True once the bell rings, False if until comes first."""
        future: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._waiting[future] = None
        try:
            return await wait_until(future, until)
        finally:
            del self._waiting[future]
