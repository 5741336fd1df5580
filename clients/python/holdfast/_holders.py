"""What a node reports about the holders of a key."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Holder:
    """One grant of a key."""

    owner: str
    value: str
    """What it was acquired with; empty if none."""
    slot: int | None
    """Its number in a semaphore; None if it has none."""
    token: int | None
    """The fencing token; None if this client may not see it."""
    remaining: float
    """The seconds that were left of its lease when the node responded."""


class Holders(list[Holder]):
    """The holders of a key, oldest grant first: at most 1,000, and none if it is free."""

    def __init__(self, holders: Iterable[Holder] = (), total: int = 0, slots: int = 0, shared: bool = False) -> None:
        super().__init__(holders)
        self.total = total
        """How many there are, including those that are not listed."""
        self.slots = slots
        """The lowest `slots` that any of them asked for."""
        self.shared = shared
        """Whether they hold a shared lock."""
