"""Leader election: a lock that is kept, and stood for again when it is lost."""

from __future__ import annotations

import logging

from . import _errors, _wire
from ._connection import PortError
from ._lock import BaseLock
from ._waiting import Pauses

log = logging.getLogger("holdfast")


class Candidacy:
    """Says whether to stand for election again, and when."""

    def __init__(self, lock: BaseLock) -> None:
        self.pauses = Pauses()
        self._lock = lock
        self._leads = False

    def won(self) -> None:
        self._leads = True
        self.pauses = Pauses()

    def goes_on(self, error: Exception | None) -> bool:
        """Judges the error that ended an election or a reign. A lock that was lost leads to another election, whatever
        the work has said to that."""
        led, self._leads = self._leads, False
        again = self._lock._is_lost if led else self._lock._wait is None and _may_pass(error)
        if again and led:
            self._lock._claim.log_loss(f"lock {self._lock.key!r} lost{f': {error}' if error else ''}")
        if again:
            log.info("standing for election on %r again: %s", self._lock.key, error)
        return again


def _may_pass(error: Exception | None) -> bool:
    """Whether an acquire that failed so may succeed later."""
    if isinstance(error, _errors.ServerError):
        return error.code in (_wire.LIMIT, _wire.UNAVAILABLE)
    return isinstance(error, (_errors.NoActiveError, _errors.NotAcquiredError)) and not isinstance(error.__cause__, PortError)
