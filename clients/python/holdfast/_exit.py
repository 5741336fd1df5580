"""Notices a `with` block whose `__exit__` was interrupted before it could do anything.

Python may run a signal handler on entry to any function, so no `try` inside `__exit__` can catch every KeyboardInterrupt.
But a `with` statement looks up `__exit__` just before it calls `__enter__`, and drops the result when it ends, however it
ends. A weak reference to that result therefore reports the end of the block.
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from functools import partial
from typing import TypeVar, cast

F = TypeVar("F", bound=Callable[..., object])

_looked_up = threading.local()


class _Watched:
    def __init__(self, method: Callable[..., object]) -> None:
        self._method = method

    def __get__(self, instance: object, owner: type | None = None) -> Callable[..., object]:
        if instance is None:
            return self._method
        bound = partial(self._method, instance)
        _looked_up.exit = weakref.ref(bound)
        return bound


def watched(method: F) -> F:
    """Decorates an `__exit__` method for `watch_exit`."""
    return cast(F, _Watched(method))


def watch_exit(instance: object, ended: Callable[[], None]) -> object:
    """For `__enter__`: calls `ended` when the `with` statement is over, unless the result has been dropped by then. It does
    nothing if `__enter__` was called directly."""
    reference = vars(_looked_up).pop("exit", None)
    bound = reference and reference()
    try:
        return weakref.ref(bound, lambda _: ended()) if bound and bound.args[0] is instance else None
    finally:
        del bound  # a traceback must not keep it alive
