"""An event loop in a thread of its own, for callers without one."""

from __future__ import annotations

import asyncio
import atexit
import selectors
import sys
import threading
import weakref
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from contextvars import Context
from typing import Any, Generic, NoReturn, TypeVar

from . import _errors, _fork
from ._config import Config
from ._core import Core
from ._green import private_selector
from ._group import CANCELLED_CLEANUP_TIME
from ._waiting import now

T = TypeVar("T")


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


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self, selector: selectors.BaseSelector | None) -> None:
        self._process = _fork.noticed
        super().__init__(selector)

    def time(self) -> float:
        """The loop asks before it runs any callback."""
        if self._process != _fork.noticed:  # a green thread survives a fork, but must leave its work to the parent
            threading.Event().wait()
        return now()


class Starter:
    """Starts a client's thread on its first use in each process.

    It has no mutex. One that was made before gevent patched the process would block all green threads, a fork could copy it
    while it is held, and a finalizer or signal handler could need it while its own thread holds it.
    """

    def __init__(self, config: Config) -> None:
        self.closed = False
        self._config = config
        self._threads: dict[_fork.Process, CoreThread] = {}

    def __reduce__(self) -> NoReturn:
        raise TypeError("a Client cannot be pickled or passed to another process: make one there")

    def start(self) -> CoreThread:
        if not self.closed:
            process = _fork.notice_fork()
            thread = self._threads.get(process) or self._threads.setdefault(process, CoreThread(self._config))
            if error := thread.start():
                if self._threads.get(process) is thread:
                    self._threads.pop(process, None)
                raise error
            if not self.closed:
                return thread
            thread.close()
        raise _errors.ClosedError("the client was closed")

    def close(self, wait: bool = True) -> None:
        self.closed = True
        if thread := self._threads.get(_fork.notice_fork()):
            thread.close(wait)


class CoreThread:
    """Runs a Core. Its thread ends with `close`, and with the program."""

    core: Core  # once it is started

    def __init__(self, config: Config) -> None:
        if sys.is_finalizing():
            raise _errors.ClosedError("the interpreter is shutting down")
        self._config = config
        self._process = _fork.noticed
        self._jobs: set[Job[Any]] = set()
        self._ending = False  # the loop takes no more work
        self._ended = threading.Event()
        self._started = False
        self._failure: Exception | None = None  # of the start
        self._starting = threading.Lock()  # held until either is known
        self._starting.acquire()
        self._runners: list[threading.Thread] = []  # concurrent first callers each start one; the first runs the core

    @property
    def is_current(self) -> bool:
        # After a fork in C, a new thread can get the ID of the parent's, and with it that Thread object.
        return self._runners[:1] == [threading.current_thread()] and self._process == _fork.notice_fork()

    def _refuse_own_thread(self) -> None:
        if self.is_current:
            raise RuntimeError("called from the client's own thread")

    def start(self) -> Exception | None:
        """Returns once the core runs, or else the reason why it never will."""
        if not self._started:
            self._refuse_own_thread()
            _fork.warn_of_unsafe_forks()
            Context().run(threading.Thread(target=self._run, name="holdfast", daemon=True).start)  # it may inherit the context
            with self._starting:
                pass
        return self._failure

    def _run(self) -> None:
        self._runners.append(threading.current_thread())
        if not self.is_current:
            return
        try:
            # Not the program's kind of loop: only this one cooperates with gevent and eventlet.
            with private_selector() as selector, closing(_Loop(selector)) as loop, closing(self._live()) as life:
                loop.run_until_complete(life)
        except Exception as error:
            if self._started:
                raise
            self._failure = error
            self._starting.release()

    async def _live(self) -> None:
        self._end = asyncio.Event()
        core = self.core = Core(self._config)
        _threads.add(self)
        self._started = True
        self._starting.release()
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
        return self._process != _fork.notice_fork() or sys.is_finalizing()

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
        self._refuse_own_thread()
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
        if not self._started:
            return  # Starter.start closes it
        self.soon(self._end.set)
        if wait and not self._is_frozen and not self.is_current:
            self._ended.wait()
            self._runners[0].join()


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
