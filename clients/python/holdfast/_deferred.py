"""Refuses functions whose body runs only after the call has returned, and so after the lock is released."""

import asyncio
import contextlib
import functools
import inspect
from collections.abc import AsyncIterator, Callable, Iterator
from types import CoroutineType
from typing import Any, NoReturn

_MESSAGE = "the function's body would run after the lock is released: take the lock inside it, with `with` or `async with`"


@contextlib.contextmanager
def _manager() -> Iterator[None]:
    yield


@contextlib.asynccontextmanager
async def _async_manager() -> AsyncIterator[None]:
    yield


_MANAGERS = (type(_manager()), type(_async_manager()))  # contextlib does not export these classes

# Every function that those decorators make has the same code.
_MANAGER_CODES = (_manager.__code__, _async_manager.__code__)

# The special methods in which an object does its work.
_WORK_METHODS = {"__call__", "__enter__", "__aenter__", "__iter__", "__aiter__", "__next__", "__anext__", "__await__"}

# What a decorator may make of a generator without running it.
_LAZY = (Iterator, AsyncIterator, contextlib.AbstractContextManager, contextlib.AbstractAsyncContextManager)


def refuse_generator(function: object) -> None:
    if _is_generator_function(function):
        raise TypeError(_MESSAGE)


def refuse_unlockable(function: object) -> None:
    """Refuses to decorate what is known to do its work after the call, or without one."""
    if not callable(function):
        raise TypeError(f"a lock cannot decorate a {type(function).__name__}: put it directly above the function")
    if inspect.isclass(function) and _has_methods(function):
        raise TypeError("a lock cannot decorate a class, whose methods would run without it: decorate them, or __init__")
    body = body_of(function)
    refuse_generator(function)
    refuse_generator(body)
    if any(getattr(body, "__code__", None) is code for code in _MANAGER_CODES):
        raise TypeError(_MESSAGE)


def _has_methods(cls: type) -> bool:
    """Whether its constructor, which a decorator does lock, is not all of its work."""
    return any(
        (name in _WORK_METHODS or not name.startswith("_"))
        and (inspect.isfunction(member) or isinstance(member, (classmethod, staticmethod)))
        for base in cls.__mro__
        for name, member in vars(base).items()
    )


def finished[T](function: Callable[..., object], result: T, awaited: bool = False) -> T:
    """Returns the result of a call, unless it stands for a body that has yet to run. Only the result can tell: a decorator
    may hide an `async def` or a generator, and may also run it to its end. A generator that an ordinary function returns
    passes, because that function has done its own work."""
    original = origin_of(function)
    if _is_generator_function(original):
        deferred = isinstance(result, _LAZY)
    else:
        deferred = inspect.iscoroutinefunction(original) and not awaited and inspect.isawaitable(result)
    if not (deferred or issubclass(type(result), (CoroutineType, *_MANAGERS))):  # isinstance would evaluate a lazy object
        return result
    _refuse(result)


def strictly_finished[T](function: Callable[..., object], result: T, awaited: bool = False) -> T:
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


def origin_of(function: Any) -> object:
    """Returns the function behind all wrappers, partials, bound methods and callable objects."""
    function = inspect.unwrap(function)
    if isinstance(function, functools.partial):
        return origin_of(function.func)
    if inspect.ismethod(function):
        return origin_of(function.__func__)
    call = None if inspect.isroutine(function) else getattr(type(function), "__call__", None)
    return origin_of(call) if inspect.isfunction(call) else function


def _refuse(result: object) -> NoReturn:
    if inspect.iscoroutine(result):
        result.close()
    elif asyncio.isfuture(result):
        result.cancel()
    raise TypeError(_MESSAGE)


def _is_generator_function(function: object) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
