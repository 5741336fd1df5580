"""Refuses functions whose body runs only after the call has returned, and so after the lock is released."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
from collections.abc import AsyncIterator, Callable, Iterator
from typing import NoReturn, TypeVar

T = TypeVar("T")

_MESSAGE = "the function's body would run after the lock is released: take the lock inside it, with `with` or `async with`"


@contextlib.contextmanager
def _manager() -> Iterator[None]:
    yield


@contextlib.asynccontextmanager
async def _async_manager() -> AsyncIterator[None]:
    yield


_MANAGERS = (type(_manager()), type(_async_manager()))  # contextlib does not export these classes

# What a decorator may make of a generator without running it.
_LAZY = (Iterator, AsyncIterator, contextlib.AbstractContextManager, contextlib.AbstractAsyncContextManager)


def refuse_generator(function: object) -> None:
    if _is_generator_function(function):
        raise TypeError(_MESSAGE)


def finished(function: Callable[..., object], result: T, awaited: bool = False) -> T:
    """Returns the result of a call, unless it stands for a body that has yet to run. Only the result can tell: a decorator
    may hide an `async def` or a generator, and may also run it to its end. A generator that an ordinary function returns
    passes, because that function has done its own work."""
    original = inspect.unwrap(function)
    if _is_generator_function(original):
        deferred = isinstance(result, _LAZY)
    else:
        deferred = inspect.iscoroutinefunction(original) and not awaited and inspect.isawaitable(result)
    if not (deferred or inspect.iscoroutine(result) or isinstance(result, _MANAGERS)):
        return result
    _refuse(result)


def strictly_finished(function: Callable[..., object], result: T, awaited: bool = False) -> T:
    """Like `finished`, but also refuses a generator or an awaitable from an ordinary function, such as a lambda."""
    if inspect.isgenerator(result) or inspect.isasyncgen(result) or (not awaited and inspect.isawaitable(result)):
        _refuse(result)
    return finished(function, result, awaited)


def body_of(work: object) -> object:
    """Returns the function that a call of `work` runs."""
    if not callable(work):
        raise TypeError(f"work: {type(work).__name__}; must be a function that takes the lock")
    if isinstance(work, functools.partial):
        return body_of(work.func)
    return work if inspect.isroutine(work) else type(work).__call__


def _refuse(result: object) -> NoReturn:
    if inspect.iscoroutine(result):
        result.close()
    elif asyncio.isfuture(result):
        result.cancel()
    raise TypeError(_MESSAGE)


def _is_generator_function(function: object) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
