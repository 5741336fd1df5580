"""Computes a decorator's key from the arguments of each call."""

import contextlib
import functools
import inspect
from annotationlib import Format
from collections.abc import Callable, Mapping, Sequence
from inspect import Parameter
from typing import Any

from ._deferred import origin_of

KeyFunction = Callable[..., str]
KeyOfCall = Callable[[Sequence[object], Mapping[str, object]], str]

# The code of the wrapper that a context manager, such as Django's atomic, puts around a plain function. It shifts no argument.
_CONTEXT_WRAPPER_CODE = contextlib.ContextDecorator()(lambda: None).__code__


def split_key(key: str | KeyFunction) -> tuple[str, KeyFunction | None]:
    """Returns a literal key, or a placeholder that is never acquired together with the function."""
    if isinstance(key, str) or not callable(key):
        return key, None
    return "<key function>", key


def bind_by_name(key: KeyFunction, function: Callable[..., object]) -> KeyOfCall:
    """Passes the arguments by name and with their defaults, so that the key does not depend on how a call is written."""
    wanted, takes_others = _names_of(key)
    signature, fixed = _as_called(function, wanted)
    declared = _signature(function).parameters
    fixed = {name: value for name, value in fixed.items() if name in wanted or (takes_others and name in declared)}
    names = [name for name, parameter in signature.parameters.items() if parameter.kind is not parameter.VAR_KEYWORD]
    takes_any_name = len(names) < len(signature.parameters)
    names = [name for name in names if takes_others or name in wanted or name in declared]
    _check_accepts(key, [*fixed, *names], takes_any_name)

    def key_of_call(args: Sequence[object], kwargs: Mapping[str, object]) -> str:
        try:
            bound = signature.bind(*args, **kwargs)
        except TypeError as error:
            if not (wanted and hasattr(function, "__wrapped__")):
                raise
            known = {**_certain_arguments(signature, args, kwargs), **fixed}
            if not wanted <= known.keys():
                advice = "if a decorator below the lock supplies arguments, pass the key's by name"
                raise TypeError(f"{error}; {advice}") from None
            return key(**{name: value for name, value in known.items() if takes_others or name in wanted})
        bound.apply_defaults()
        named = {name: bound.arguments[name] for name in names}
        return key(**{**kwargs, **fixed, **named})

    return key_of_call


def guard_positions[T](key: KeyFunction, function: Callable[..., T]) -> Callable[..., T]:
    """Returns what calls the function so that it runs only with the arguments that the key was computed from.

    A wrapper may add or remove positional arguments, and its signature does not show that. So it gets the key's arguments by
    name: they then reach those parameters, or the call raises TypeError. A sole argument that cannot move stays positional."""
    wanted, takes_others = _names_of(key)
    signature, _ = _as_called(function, wanted)
    positions = _positions(signature)
    names = list(positions)
    rest = _rest(signature)
    receiver = [name for name in names[:1] if name in ("self", "cls")]  # wrappers expect it as args[0]
    used = {name: at for name, at in (positions | rest).items() if name in wanted or (takes_others and not wanted)}
    used = {name: at for name, at in used.items() if name not in receiver}
    own = _own_signature(function)
    if used.items() <= (_positions(own) | _rest(own)).items():
        return function
    takes_keywords = any(each.kind is Parameter.VAR_KEYWORD for each in own.parameters.values())
    positional_only = sum(not takes_keywords or signature.parameters[name].kind is Parameter.POSITIONAL_ONLY for name in names)
    takes_other_arguments = any(at >= len(receiver) and positions.get(name) != at for name, at in _positions(own).items())

    def fits_exactly(count: int, kwargs: Mapping[str, object]) -> bool:
        """Whether the function would refuse both one more positional argument and one fewer."""
        is_full = not rest and count <= len(names) and all(name in kwargs for name in names[count:])
        return is_full and signature.parameters[names[count - 1]].default is Parameter.empty

    def call(*args: object, **kwargs: object) -> T:
        uncertain = [at for name, at in used.items() if at < len(args) or name not in kwargs]
        if not uncertain or len(args) <= len(receiver):
            return function(*args, **kwargs)
        # A default is certain only if the last argument has not moved to its parameter.
        first = max(min(*uncertain, len(args) - 1), positional_only)
        is_sole = len(args) == len(receiver) + 1
        if (is_sole or first >= len(args)) and not takes_other_arguments and fits_exactly(len(args), kwargs):
            return function(*args, **kwargs)
        if first < len(args) <= len(names):
            return function(*args[:first], **dict(zip(names[first:], args[first:])), **kwargs)
        raise TypeError(
            "key: a decorator below the lock may shift this call's arguments, which cannot be passed by name;"
            " lock a plain function that calls the decorated one"
        )

    return call


def _own_signature(function: Any) -> inspect.Signature:
    """Returns what a callable declares itself, whatever it wraps. If that is unknown, it takes any arguments."""
    unknown = _signature(lambda *_, **__: None)
    if _is_proxy(function):
        return unknown
    if inspect.isfunction(function) and function.__code__ is _CONTEXT_WRAPPER_CODE:
        return _own_signature(inspect.getclosurevars(function).nonlocals["func"])  # a further `wraps` replaces __wrapped__
    declared = getattr(function, "__signature__", None)
    if declared is not None and declared is getattr(getattr(function, "__wrapped__", None), "__signature__", None):
        return unknown  # merely copied
    try:
        return _signature(function, follow_wrapped=False)
    except ValueError:  # a built-in wrapper may have none
        return unknown


def _is_proxy(function: object) -> bool:
    """Whether a call goes to an object that passes for the function that it wraps, as a decorator made with wrapt does."""
    if type(function) is not function.__class__:
        return True
    if isinstance(function, functools.partial):
        return _is_proxy(function.func)
    return inspect.ismethod(function) and _is_proxy(function.__func__)


def _rest(signature: inspect.Signature) -> dict[str, int]:
    """Returns the position of the parameter that takes all further positional arguments, if there is one."""
    return {each.name: at for at, each in enumerate(signature.parameters.values()) if each.kind is Parameter.VAR_POSITIONAL}


def _names_of(key: KeyFunction) -> tuple[set[str], bool]:
    """Returns the arguments that a key function names, and whether it takes others."""
    try:
        parameters = _signature(key).parameters.values()
    except ValueError:  # a built-in, such as str.format, may have no signature
        return set(), True
    names = {each.name for each in parameters if each.kind in (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)}
    return names, any(each.kind is Parameter.VAR_KEYWORD for each in parameters)


def _as_called(function: Any, wanted: set[str]) -> tuple[inspect.Signature, dict[str, object]]:
    """Returns the signature that a call must fit, and the arguments that a bound method or a partial puts before the call's.

    inspect.signature follows `__wrapped__` past both, and past a wrapper that declares other parameters."""
    wrapped = getattr(function, "__wrapped__", None)
    if inspect.ismethod(function):
        inner, _ = _as_called(function.__func__, wanted)
        return _with_fixed(inner, [function.__self__], {})
    if getattr(function, "__signature__", None) is not getattr(wrapped, "__signature__", None):  # not merely copied
        return _signature(function), {}
    # A partial may also pass the function that it wraps to another one, whose parameters say nothing about the call.
    if isinstance(function, functools.partial) and origin_of(function.func) is origin_of(function):
        inner, earlier = _as_called(function.func, wanted)
        signature, fixed = _with_fixed(inner, function.args, function.keywords)
        return signature, earlier | fixed
    if wrapped is None or inspect.isclass(function):
        return _signature(function), {}
    inner, fixed = _as_called(wrapped, wanted)
    if inspect.isfunction(function):
        own = _signature(function, follow_wrapped=False)
        outside, inside = _positions(own), _positions(inner)
        moved = any(outside[name] != inside.get(name) for name in wanted & outside.keys())
        if moved and wanted <= own.parameters.keys():
            return own, {}
    return inner, fixed


def _with_fixed(
    signature: inspect.Signature, args: Sequence[object], keywords: Mapping[str, object]
) -> tuple[inspect.Signature, dict[str, object]]:
    """Returns the signature of a partial with these arguments, and the positional ones by name."""

    def stand_in(*_: object, **__: object) -> None:
        pass

    vars(stand_in)["__signature__"] = signature
    return _signature(functools.partial(stand_in, *args, **keywords)), dict(zip(_positions(signature), args))


def _positions(signature: inspect.Signature) -> dict[str, int]:
    positional = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
    return {each.name: at for at, each in enumerate(signature.parameters.values()) if each.kind in positional}


def _certain_arguments(signature: inspect.Signature, args: Sequence[object], kwargs: Mapping[str, object]) -> dict[str, object]:
    """Returns what is known of a call whose wrapper adds or removes arguments. Unless only keywords are concerned, the
    positional arguments may belong to other parameters."""
    positions = _positions(signature)
    given = dict(zip(positions, args))
    parameters = signature.parameters.values()
    defaults = {each.name: each.default for each in parameters if each.default is not Parameter.empty}
    known = {**defaults, **given, **kwargs}
    if len(given) == len(args) and positions.keys() <= known.keys() and not given.keys() & kwargs.keys():
        return known
    return dict(kwargs)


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


def _signature(function: Callable[..., object], follow_wrapped: bool = True) -> inspect.Signature:
    # An annotation may name a class that is not defined yet.
    return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)
