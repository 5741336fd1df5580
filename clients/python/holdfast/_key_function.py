"""Computes a decorator's key from the arguments of each call."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Mapping, Sequence

KeyFunction = Callable[..., str]
KeyOfCall = Callable[[Sequence[object], Mapping[str, object]], str]


def split_key(key: str | KeyFunction) -> tuple[str, KeyFunction | None]:
    """Returns a literal key, or a placeholder that is never acquired together with the function."""
    if isinstance(key, str) or not callable(key):
        return key, None
    return "<key function>", key


def bind_by_name(key: KeyFunction, function: Callable[..., object]) -> KeyOfCall:
    """Passes the arguments by name and with their defaults, so that the key does not depend on how a call is written."""
    signature = _signature(function)
    names = [name for name, parameter in signature.parameters.items() if parameter.kind is not parameter.VAR_KEYWORD]
    takes_any_name = len(names) < len(signature.parameters)
    _check_accepts(key, names, takes_any_name)

    def key_of_call(args: Sequence[object], kwargs: Mapping[str, object]) -> str:
        bound = signature.bind(*args, **kwargs)
        bound.apply_defaults()
        named = {name: bound.arguments[name] for name in names}
        return key(**{**kwargs, **named})

    return key_of_call


def _check_accepts(key: KeyFunction, names: list[str], may_need_more: bool) -> None:
    try:
        signature = _signature(key)
    except ValueError:  # a built-in, such as str.format, may have none
        return
    bind = signature.bind_partial if may_need_more else signature.bind
    try:
        bind(**dict.fromkeys(names))
    except TypeError as error:
        advice = f"it is called with ({', '.join(names)}) by name, so use those names, and **_ for the ones it ignores"
        raise TypeError(f"key: the function does not fit: {error}; {advice}") from None


def _signature(function: Callable[..., object]) -> inspect.Signature:
    if sys.version_info >= (3, 14):  # an annotation may name a class that is not defined yet
        from annotationlib import Format
        return inspect.signature(function, annotation_format=Format.FORWARDREF)
    return inspect.signature(function)
