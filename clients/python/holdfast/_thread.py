"""An event loop in a thread of its own, for callers without one."""

from __future__ import annotations

import asyncio
import atexit
import queue
import sys
import threading
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future
from contextlib import closing, suppress
from typing import Any, Generic, TypeVar

from . import _errors
from ._config import Config
from ._core import Core

T = TypeVar("T")

# Our loops, with the other clients that each one runs. There are none, except under gevent: its threads share one system
# thread, and asyncio allows one running loop in each.
_guests: dict[asyncio.AbstractEventLoop, list[Future[None]]] = {}


class Job(Generic[T]):
    """Work for the loop's thread. Its caller only waits for `done`: a KeyboardInterrupt inside a Future or Condition can
    leave a mutex locked that the loop needs."""

    def __init__(
        self,
        work: Callable[[], Coroutine[Any, Any, T]],
        undo: Callable[[T], object] | None = None,
        cancel: Future[None] | None = None,
    ) -> None:
        """undo gets a result that the caller has abandoned. Cancelling `cancel` cancels the work."""
        self.done: queue.SimpleQueue[asyncio.Task[T] | None] = queue.SimpleQueue()  # None: the client has ended
        self.task: asyncio.Task[T] | None = None
        self.undo = undo
        self.cancel = cancel
        self._work = work

    def begin(self, thread: CoreThread) -> None:
        task = self.task = asyncio.create_task(self._work())
        task.add_done_callback(self.done.put)
        if self.cancel is not None:
            self.cancel.add_done_callback(lambda _: thread.soon(task.cancel))

    def abandon(self, _: object = None) -> None:
        task = self.task
        if task is None or task.cancelled():
            return
        if task.cancel():
            task.add_done_callback(self.abandon)
        elif task.exception() is None and self.undo is not None:
            self.undo(task.result())


class CoreThread:
    """Runs a Core. Its thread ends with `close`, and with the program."""

    def __init__(self, config: Config) -> None:
        if sys.is_finalizing():
            raise _errors.ClosedError("the interpreter is shutting down")
        self._jobs: set[Job[Any]] = set()
        self._ended = threading.Event()
        self._made: Future[Core] = Future()
        threading.Thread(target=self._run, args=(config,), name="holdfast", daemon=True).start()
        self.core = self._made.result()
        _threads.add(self)

    def _run(self, config: Config) -> None:
        try:
            # Not asyncio.Runner: it needs a thread more to end, and at the end of a program Python 3.12 has none to give.
            with closing(asyncio.new_event_loop()) as loop:
                running = asyncio._get_running_loop()
                if running in _guests:
                    _guests[running].append(asyncio.run_coroutine_threadsafe(self._live(config), running))
                else:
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
        rest = [job.task for job in self._jobs.copy() if job.task is not None and job.task.cancel()]
        await asyncio.gather(*rest, return_exceptions=True)
        self._ended.set()
        for job in self._jobs.copy():
            job.done.put(None)

    @property
    def _is_frozen(self) -> bool:
        """Whether the thread will never run again: after a fork, and after the last exit handler."""
        return self.core.forked or sys.is_finalizing()

    def soon(self, callback: Callable[..., object], *args: object) -> None:
        """Has callback called in the loop's thread, unless the client has ended."""
        if not self._is_frozen:
            with suppress(RuntimeError):
                self.core.loop.call_soon_threadsafe(self._unless_ended, callback, *args)

    def _unless_ended(self, callback: Callable[..., object], *args: object) -> None:
        if not self._ended.is_set():
            callback(*args)

    def run(self, job: Job[T]) -> T:
        """Has job done and waits for it. If the caller is interrupted (Ctrl-C), the job is abandoned."""
        if threading.current_thread() is self._thread:
            raise RuntimeError("called from the client's own thread")
        if job.undo is not None:
            _stop_daemon()
        try:
            self._jobs.add(job)
            self.soon(job.begin, self)
            task = None if self._ended.is_set() or self._is_frozen else job.done.get()
        except BaseException:
            self.soon(job.abandon)
            raise
        finally:
            self._jobs.discard(job)
        if task is not None and not task.cancelled():
            return task.result()
        if job.cancel is not None and job.cancel.cancelled():
            raise CancelledError
        _stop_daemon()
        raise _errors.ClosedError("the client was closed")

    async def withdraw(self) -> None:
        """Cancels the acquires that are waiting, and lets background releases finish."""
        for job in self._jobs.copy():
            if job.undo is not None and job.task is not None:
                job.task.cancel()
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
