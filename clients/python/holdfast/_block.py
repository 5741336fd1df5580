"""Cancels the body of an `async with` whose lock is lost, and nothing outside it.

A task is cancelled only while it is suspended inside the block. Python would deliver an earlier cancellation at the next
`await`, which may come after the block. And while a generator that contains the block is suspended at `yield`, its task
runs the consumer.
"""

import asyncio
import dis
import functools
import gc
import inspect
import weakref
from types import AsyncGeneratorType, CodeType, CoroutineType, FrameType, GeneratorType
from typing import Any

from ._errors import LockLostError
from ._waiting import now

CHECK_EVERY = 0.05  # how often a cancellation that had to be postponed is tried again
CLEANUP_TIME = 1.0  # for how long it is postponed while the body handles the error

_AWAITS = inspect.CO_COROUTINE | inspect.CO_ITERABLE_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR

# The awaitables that drive a generator or coroutine. They have no attribute for it.
_DRIVERS = {"async_generator_asend", "async_generator_athrow", "anext_awaitable", "coroutine_wrapper"}


class Block:
    """The body of one `async with`. It is created in `__aenter__`."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._task = asyncio.current_task()
        self._cancelling = self._task.cancelling() if self._task else 0
        self._generator = _enclosing_generator(inspect.currentframe())
        self._pending: asyncio.Handle | None = None
        self._reported: tuple[asyncio.Task[Any] | None, weakref.ref[LockLostError], float] | None = None
        self._cancelled: list[tuple[asyncio.Task[Any], LockLostError]] = []

    def cancel(self, loss: LockLostError) -> None:
        """Cancels the body as soon as that is possible."""
        self._drop_pending()
        if asyncio.current_task() is None:
            self._try_cancel(loss)
        else:
            self._pending = self._loop.call_soon(self._try_cancel, loss)

    def released(self) -> None:
        """The current task gets the loss from a release. If that is the body, it has finished with the lock."""
        if asyncio.current_task() is self._task:
            self._drop_pending()

    def reported(self, error: LockLostError) -> None:
        """The current task gets the loss as this error. Its cleanup is not cancelled while the error exists."""
        self._reported = self._reported or (asyncio.current_task(), weakref.ref(error), now() + CLEANUP_TIME)

    def end(self) -> LockLostError | None:
        """Withdraws the block's cancellations. Returns the loss if it made any, and nobody else has."""
        self._drop_pending()
        loss = None
        for task, error in self._cancelled:
            loss = error if task.uncancel() <= (self._cancelling if task is self._task else 0) else None
        return loss

    def _drop_pending(self) -> None:
        if self._pending is not None:
            self._pending.cancel()
        self._pending = self._reported = None

    def _try_cancel(self, loss: LockLostError) -> None:
        task = self._task_inside()
        if task is None or self._cleans_up(task):
            self._pending = self._loop.call_later(CHECK_EVERY, self._try_cancel, loss)
        elif task.cancel(str(loss)):
            self._cancelled.append((task, loss))

    def _cleans_up(self, task: asyncio.Task[Any]) -> bool:
        if self._reported is None:
            return False
        told, error, until = self._reported
        return told is task and error() is not None and now() < until

    def _task_inside(self) -> asyncio.Task[Any] | None:
        """Returns the task that is suspended in the block, if any. Each step of a generator may be run by another one."""
        generator = self._generator
        if generator is None:
            return self._task
        if generator.f_lasti in _yields(generator.f_code):
            return None
        return next((task for task in asyncio.all_tasks() if _waits_in(task.get_coro(), generator)), self._task)


def _enclosing_generator(frame: FrameType | None) -> FrameType | None:
    """Returns the innermost asynchronous generator among the awaiting callers. One that an `__aenter__` runs does not count:
    its `yield` is the body, whose exceptions it gets."""
    while frame is not None and not frame.f_code.co_flags & _AWAITS:
        frame = frame.f_back
    found = None
    while frame is not None and frame.f_code.co_flags & _AWAITS:
        if frame.f_code.co_name == "__aenter__":
            found = None
        elif frame.f_code.co_flags & inspect.CO_ASYNC_GENERATOR:
            if found is not None:
                break
            found = frame
        frame = frame.f_back
    return found


@functools.lru_cache
def _yields(code: CodeType) -> set[int]:
    """Returns the offsets at which a frame stands while it is suspended at a `yield`, as opposed to an `await`. The argument
    of RESUME tells them apart, and the frame stands at that instruction or the one before, depending on Python's version."""
    resumes = (step.offset for step in dis.get_instructions(code) if step.opname == "RESUME" and (step.arg or 0) & 3 == 1)
    return {offset - before for offset in resumes for before in (0, 2)}


def _waits_in(awaitable: object, generator: FrameType) -> bool:
    while True:
        if isinstance(awaitable, AsyncGeneratorType):
            if awaitable.ag_frame is generator:
                return True
            awaitable = awaitable.ag_await
        elif isinstance(awaitable, CoroutineType):
            awaitable = awaitable.cr_await
        elif isinstance(awaitable, GeneratorType):
            awaitable = awaitable.gi_yieldfrom
        elif type(awaitable).__name__ in _DRIVERS:
            awaitable = gc.get_referents(awaitable)[0]
        else:
            return False
