"""An event loop in a thread of its own, for callers without one."""

from __future__ import annotations

import asyncio
import atexit
import sys
import threading
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import closing, suppress
from typing import Any, Generic, TypeVar

from . import _errors
from ._config import Config
from ._core import Core
from ._group import CANCELLED_CLEANUP_TIME

T = TypeVar("T")

# Our loops, with the other clients that each one runs. There are none, except under gevent and eventlet: their threads
# share one system thread, and asyncio allows one running loop in each.
_guests: dict[asyncio.AbstractEventLoop, list[Future[None]]] = {}


class Cancelled(Exception):
    """A job has ended without an outcome."""


class Job(Generic[T]):
    """Work for the loop's thread, which makes all calls but `wait` and `outcome`.

    The caller only waits, on a plain lock. Python raises a KeyboardInterrupt wherever the main thread is, so protocol code
    that ran there could be left half done, and a Future or Condition could keep a mutex that the loop needs.
    """

    def __init__(self, work: Callable[[], Coroutine[Any, Any, T]], undo: Callable[[T], object] | None = None) -> None:
        """undo gets a result that the caller has abandoned."""
        self.undo = undo
        self.called_off = False  # cancelled by the program, rather than by the end of the client
        self.task: asyncio.Task[None] | None = None
        self._work = work
        self._running = False
        self._cancelled = False
        self._abandoned = False
        self._result: list[T] = []  # empty until the work has returned
        self._error: list[BaseException] = []
        self._finished = False
        self._pending = threading.Lock()
        self._pending.acquire()

    def begin(self, loop: asyncio.AbstractEventLoop) -> None:
        self.task = loop.create_task(self._run())

    async def _run(self) -> None:
        self._running = True
        try:
            if not self._cancelled:
                self._result.append(await self._work())
        except Exception as error:
            self._error.append(error)
        finally:
            self._undo_if_abandoned()
            self.finish()  # here, because a done callback would take another turn of the loop

    def cancel(self) -> None:
        self._cancelled = True
        if self._running and self.task is not None:  # a task that is cancelled sooner would never call `finish`
            self.task.cancel()

    def call_off(self) -> None:
        if not self.called_off:  # a second cancellation would cut its cleanup short
            self.called_off = True
            self.cancel()

    def abandon(self) -> None:
        """Cancels the work, or undoes it."""
        if not self._abandoned:
            self._abandoned = True
            self.cancel()
            self._undo_if_abandoned()
            if self.task is None:
                self.finish()

    def _undo_if_abandoned(self) -> None:
        if self._abandoned and self._result and self.undo is not None:
            self.undo(self._result[0])

    def finish(self) -> None:
        if not self._finished:
            self._finished = True
            self._pending.release()

    def wait(self, timeout: float = -1) -> None:
        if not self._finished:
            self._pending.acquire(timeout=timeout)

    def outcome(self) -> T:
        if self._result:
            return self._result[0]
        if self._error:
            raise self._error.pop()  # if the job kept it, its traceback would keep the caller's variables alive
        raise Cancelled


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


class CoreThread:
    """Runs a Core. Its thread ends with `close`, and with the program."""

    def __init__(self, config: Config) -> None:
        if sys.is_finalizing():
            raise _errors.ClosedError("the interpreter is shutting down")
        self._jobs: set[Job[Any]] = set()
        self._ending = False  # the loop takes no more work
        self._ended = threading.Event()
        self._made: Future[Core] = Future()
        threading.Thread(target=self._run, args=(config,), name="holdfast", daemon=True).start()
        self.core = self._made.result()
        _threads.add(self)

    def _run(self, config: Config) -> None:
        try:
            running = _running_loop()
            if running is not None and running in _guests:
                _guests[running].append(asyncio.run_coroutine_threadsafe(self._live(config), running))
                return
            # Not asyncio.Runner: it needs a thread more to end, and at the end of a program Python 3.12 has none to give.
            # Not the program's kind of loop either: only this one cooperates with gevent and eventlet.
            with closing(asyncio.SelectorEventLoop()) as loop:
                self._host(loop, config)
        except Exception as error:
            if self._made.done():
                raise
            self._made.set_exception(error)

    def _host(self, loop: asyncio.AbstractEventLoop, config: Config) -> None:
        guests = _guests[loop] = []
        try:
            with closing(self._live(config)) as life:
                loop.run_until_complete(life)
            while guests:
                loop.run_until_complete(asyncio.wrap_future(guests[0], loop=loop))
                del guests[0]
        finally:
            del _guests[loop]

    async def _live(self, config: Config) -> None:
        self._thread = threading.current_thread()
        self._end = asyncio.Event()
        core = Core(config)
        self._made.set_result(core)
        await self._end.wait()
        await core.close()
        self._ending = True
        jobs = self._jobs.copy()
        for job in jobs:
            job.cancel()
        await asyncio.gather(*(job.task for job in jobs if job.task is not None), return_exceptions=True)
        self._ended.set()
        for job in self._jobs.copy():
            job.finish()

    @property
    def _is_frozen(self) -> bool:
        """Whether the thread will never run again: after a fork, and after the last exit handler."""
        return self.core.forked or sys.is_finalizing()

    def soon(self, callback: Callable[..., object], *args: object) -> None:
        """Has callback called in the loop's thread, unless the client has ended."""
        if not self._is_frozen:
            with suppress(RuntimeError):  # the loop is closed
                self.core.loop.call_soon_threadsafe(self._unless_ended, callback, *args)

    def _unless_ended(self, callback: Callable[..., object], *args: object) -> None:
        if not self._ending:
            callback(*args)

    def run(self, job: Job[T]) -> T:
        """Has job done and waits for it. If the caller is interrupted (Ctrl-C), the job is abandoned."""
        if threading.current_thread() is self._thread:
            raise RuntimeError("called from the client's own thread")
        if job.undo is not None:
            _stop_daemon()
        try:
            self._jobs.add(job)
            self.soon(job.begin, self.core.loop)
            self._wait(job)
        except BaseException:
            self.soon(job.abandon)
            if job.undo is not None:
                self._wait(job, CANCELLED_CLEANUP_TIME)  # an acquire of several keys releases those that it has
            raise
        finally:
            self._jobs.discard(job)
        try:
            return job.outcome()
        except Cancelled:
            if job.called_off:
                raise
        _stop_daemon()
        raise _errors.ClosedError("the client was closed")

    def _wait(self, job: Job[T], timeout: float = -1) -> None:
        if not self._ended.is_set() and not self._is_frozen:
            job.wait(timeout)

    async def withdraw(self) -> None:
        """Cancels the acquires that are waiting, and lets background releases finish."""
        for job in self._jobs.copy():
            if job.undo is not None:
                job.cancel()
        await self.core.drain()

    def close(self, wait: bool = True) -> None:
        """Ends the thread."""
        self.soon(self._end.set)
        if wait and not self._is_frozen and threading.current_thread() is not self._thread:
            self._ended.wait()
            if not _guests.get(self.core.loop):
                self._thread.join()


_threads: weakref.WeakSet[CoreThread] = weakref.WeakSet()


_program_ends = False


def _stop_daemon() -> None:
    """Keeps the calling thread for good if the program ends and would not have waited for it. Such a thread stops wherever
    it is, without a word: it need not report that its client was closed."""
    if _program_ends and threading.current_thread().daemon:
        threading.Event().wait()


@atexit.register
def _withdraw_all() -> None:
    """The clients stay open: exit handlers that were registered earlier run later, and may use them."""
    global _program_ends
    _program_ends = True
    for thread in list(_threads):
        with suppress(_errors.ClosedError):
            thread.run(Job(thread.withdraw))
