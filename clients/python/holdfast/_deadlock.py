"""Keeps a blocking acquire in a coroutine from waiting for another task of the event loop that it blocks."""

import asyncio
from collections.abc import Sequence

from . import _fork, _wire
from ._claims import Claim
from ._config import Wish
from ._group import Group
from ._hold import Hold


def with_blockers(wishes: Sequence[Wish], task: asyncio.Task[object]) -> list[Wish]:
    """Adds to each wish the holds of this process that keep `task` from waiting for its key."""
    return [wish._replace(blockers=_blockers(wish, task)) for wish in wishes]


def _blockers(wish: Wish, task: asyncio.Task[object]) -> tuple[Hold, ...]:
    holds = [hold for core in _fork.cores() for hold in core.by_key.holds_of(wish.key) if hold.held]
    stuck = [hold for hold in holds if hold.resource == wish.resource and _needs_loop(hold, task.get_loop())]
    if all(_claim_of(hold).holder is task for hold in stuck) or _leave_room(stuck, wish):
        return ()
    return tuple(stuck)


def _needs_loop(hold: Hold, loop: asyncio.AbstractEventLoop) -> bool:
    """Whether its release waits for the loop. A blocking lock that has outlived its task may be left to any thread."""
    if hold.core.loop is loop:
        return True
    claim = _claim_of(hold)
    holder = claim.holder
    return holder is not None and holder.get_loop() is loop and (claim.blocks > 0 or not holder.done())


def _claim_of(hold: Hold) -> Claim:
    claim = hold._owner.claim if isinstance(hold._owner, Group) else hold._owner
    assert isinstance(claim, Claim)
    return claim


def _leave_room(holds: list[Hold], wish: Wish) -> bool:
    """Whether a semaphore can be granted once its other holders have released it. That does not apply to a shared lock:
    beside a shared holder it waits only behind an exclusive waiter, which in turn waits for that holder."""
    if wish.flags & _wire.SHARED:
        return False
    slots = min(wish.slots, *(hold._wish.slots for hold in holds))
    weights = {hold.token: hold._wish.weight for hold in holds}  # a ticket can yield several handles of one grant
    return sum(weights.values()) + wish.weight <= slots
