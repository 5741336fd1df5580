"""Warns once per outage, for all calls of a client that wait through it."""

import logging
import math
from collections.abc import Callable

from ._waiting import now

log = logging.getLogger("holdfast")


class OutageLog:
    def __init__(self) -> None:
        self.has_recovered = True
        self._warned_at = -math.inf

    def served(self, time: float) -> None:
        """Records that a node served at that time."""
        if time > self._warned_at:
            self.has_recovered = True

    def report(self, since: float, explain: Callable[[], Exception]) -> None:
        """`since` is when the call began, or was last served. A node may serve other calls while it refuses this one."""
        if self.has_recovered and since >= self._warned_at:
            self.has_recovered, self._warned_at = False, now()
            log.warning("%s; still trying", str(explain()))
