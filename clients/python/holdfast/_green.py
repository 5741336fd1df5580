"""Hides a blocking client's event loop from the other green threads of gevent and eventlet.

asyncio keeps the running loop per system thread, which all green threads share. Django would refuse their queries, and
asyncio would refuse to run another loop. So that state is swapped whenever the loop's green thread stops or resumes.
"""

import asyncio
import selectors
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from ._fork import notice_fork


@contextmanager
def private_selector() -> Iterator[Any]:
    """Surrounds the life of an event loop, and yields its selector: None, for the default, in a system thread."""
    greenlet = sys.modules.get("greenlet")
    if greenlet is None or not hasattr(greenlet, "getcurrent") or greenlet.getcurrent().parent is None:
        yield None
        return
    selector = _Selector(greenlet)
    selector.resume()
    try:
        yield selector
    finally:
        selector.suspend()


class _State(NamedTuple):
    """What asyncio keeps per system thread."""

    loop: asyncio.AbstractEventLoop | None = None
    task: asyncio.Task[Any] | None = None
    generator_hooks: tuple[Any, ...] = (None, None)

    def install(self) -> _State:
        """Returns the state that it replaces."""
        loop = asyncio._get_running_loop()
        task = None if loop is None else asyncio.current_task(loop)
        replaced = _State(loop, task, sys.get_asyncgen_hooks())
        if loop is not None and task is not None:
            asyncio._leave_task(loop, task)
        asyncio._set_running_loop(self.loop)
        if self.loop is not None and self.task is not None:
            asyncio._enter_task(self.loop, self.task)
        sys.set_asyncgen_hooks(*self.generator_hooks)
        return replaced


class _Selector:
    """Swaps the state around each wait. A callback can switch too, as when it logs or starts a thread, so switches are
    traced between the waits. The program's own switches are not slowed down."""

    def __init__(self, greenlet: Any) -> None:
        self._greenlet = greenlet
        self._own = greenlet.getcurrent()
        self._selector = selectors.DefaultSelector()  # not a base class: the patch may replace it after the import
        self._saved = _State()
        self._visible = False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._selector, name)

    def select(self, timeout: float | None = None) -> Any:
        self.suspend()
        try:
            return self._selector.select(timeout)
        finally:
            self.resume()

    def resume(self) -> None:
        self.switched_to(self._own)
        self._tracer = _Tracer(self, self._greenlet.gettrace())
        self._greenlet.settrace(self._tracer)

    def suspend(self) -> None:
        self._tracer.selector = None
        tracer = self._greenlet.gettrace()
        while isinstance(tracer, _Tracer) and tracer.selector is None:  # those of several loops can end in any order
            tracer = tracer.previous
        self._greenlet.settrace(tracer)
        self.switched_to(None)

    def switched_to(self, target: object) -> None:
        visible = target is self._own
        if visible:
            notice_fork()  # a green thread survives a fork, and must not use its parent's sockets
        if visible != self._visible:
            self._visible = visible
            self._saved = self._saved.install()


class _Tracer:
    """A trace function for greenlet.settrace."""

    def __init__(self, selector: _Selector, previous: Any) -> None:
        self.selector: _Selector | None = selector  # None once it has ended
        self.previous = previous

    def __call__(self, event: str, greenlets: tuple[object, object]) -> None:
        if self.selector is not None:
            self.selector.switched_to(greenlets[1])
        if self.previous is not None:
            self.previous(event, greenlets)
