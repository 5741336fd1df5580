"""What a node reports about the holders of a key."""

from collections.abc import Iterable
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Holder:
    """One grant of a key."""

    owner: str
    value: str
    """What it was acquired with; empty if none."""
    slot: int | None
    """Its lowest number in a semaphore; None if it has none."""
    token: int | None
    """The fencing token; None if this client may not see it."""
    remaining: float
    """The seconds that were left of its lease when the node responded."""
    weight: int = 1
    """How many slots it holds."""
    # Not compared, so that a Holder that was constructed without it equals the one that a node reports.
    slot_numbers: tuple[int, ...] = field(default=(), compare=False)
    """All its numbers in a semaphore, in ascending order; empty if it has none."""
    resource: str | None = None
    """Its resource, if the key is a pool."""


class Holders(list[Holder]):
    """The holders of a key, oldest grant first: at most 1,000, and none if it is free."""

    def __init__(
        self, holders: Iterable[Holder] = (), total: int = 0, slots: int = 0, shared: bool = False, slots_used: int = 0
    ) -> None:
        super().__init__(holders)
        self.total = total
        """How many there are, including those that are not listed."""
        self.slots = slots
        """The lowest `slots` that any of them asked for, or the number of a pool's resources."""
        self.slots_used = slots_used or total
        """The sum of their weights, including those that are not listed."""
        self.shared = shared
        """Whether they hold a shared lock."""
