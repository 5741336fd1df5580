"""The times before which this client must not free a grant: the mechanism of `hold_at_least`."""

import math
from functools import partial

from ._connection import Connection
from ._waiting import Timers, now


class Floors:
    """Extensions and releases consult it each time they are sent. A floor outlives its lock object, as retries do."""

    def __init__(self, timers: Timers) -> None:
        self._timers = timers
        self._until: dict[tuple[bytes, int], float] = {}

    def add(self, key: bytes, token: int, until: float) -> None:
        self._until[key, token] = max(until, self._until.get((key, token), until))  # calls with one ticket share a grant
        self._timers.call_detached(until, partial(self._remove_if_passed, key, token))

    def remove(self, key: bytes, token: int) -> None:
        """Any thread may call it."""
        self._until.pop((key, token), None)

    def remaining_ms(self, key: bytes, token: int) -> int:
        """Returns 0 if the grant has no floor, or it has passed."""
        until = self._until.get((key, token))
        return 0 if until is None else max(math.ceil((until - now()) * 1000), 0)

    def lease_ms(self, key: bytes, token: int, wanted_ms: int, connection: Connection) -> int:
        """Raises a lease to the floor. A lease of 0 is the node's default."""
        least_ms = self.remaining_ms(key, token)
        return least_ms if least_ms > (wanted_ms or connection.welcome.default_lease_ms) else wanted_ms

    def _remove_if_passed(self, key: bytes, token: int) -> None:
        if not self.remaining_ms(key, token):
            self.remove(key, token)
