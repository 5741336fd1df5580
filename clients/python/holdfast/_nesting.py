"""Finds the blocks that a call runs inside, so that it does not wait for a key that one of them holds.

The thread alone does not tell: a pool's thread may enter a block for one request and then serve another. So a block
counts only if it was entered in the caller's context and task, and its frame is on the caller's stack.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
import weakref
from collections.abc import Sequence
from contextvars import ContextVar
from types import FrameType
from typing import TYPE_CHECKING

from ._config import Wish
from ._group import Group
from ._hold import Hold

if TYPE_CHECKING:
    from ._claims import Claim

_entered: ContextVar[tuple[weakref.ref[Claim], ...]] = ContextVar("holdfast blocks", default=())

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_ENTERING = {"__enter__", "__aenter__", "enter_context", "enter_async_context"}


def enter(claim: Claim, frame: FrameType) -> None:
    """Records the outermost block of a claim. `frame` has called the lock's `__enter__` or `__aenter__`."""
    others = [weakref.ref(other) for other in _open_claims()]
    claim.frame = _frame_of_body(frame)
    _entered.set((weakref.ref(claim), *others))


def with_enclosing(wishes: Sequence[Wish], task: asyncio.Task[object] | None) -> Sequence[Wish]:
    """Adds to each wish the holds of the caller's own blocks that exclude it."""
    claims = _open_claims()
    if not claims:
        return wishes
    holds = [(claim, hold) for claim in claims if claim.holder is task for hold in _holds_of(claim)]
    return [
        wish._replace(enclosing=tuple(hold for claim, hold in holds if hold.excludes(wish) and _is_on_stack(claim.frame)))
        for wish in wishes
    ]


def _open_claims() -> list[Claim]:
    return [claim for reference in _entered.get() if (claim := reference()) is not None and claim.frame is not None]


def _holds_of(claim: Claim) -> Sequence[Hold]:
    if isinstance(claim.grant, Group):
        return claim.grant._holds
    return [] if claim.grant is None else [claim.grant]


def _frame_of_body(frame: FrameType) -> FrameType:
    """Skips the context managers that enter a block for their caller, such as ExitStack and those of @contextmanager."""
    while (caller := frame.f_back) is not None:
        is_manager = frame.f_code.co_flags & _GENERATOR and caller.f_code.co_name in _ENTERING
        if not is_manager and frame.f_code.co_name not in _ENTERING:
            break
        frame = caller
    return frame


def _is_on_stack(wanted: FrameType | None) -> bool:
    frame: FrameType | None = sys._getframe()
    while frame is not None and frame is not wanted:
        frame = frame.f_back
    return frame is not None
