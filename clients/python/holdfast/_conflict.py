"""Keeps a client from holding two grants that exclude each other.

A server that does not know a lock, such as one that has restarted without a journal, can grant its key to the same client
again. That proves the loss of the earlier lock. Two grants of a semaphore are not compared, nor those of different
resources of a pool.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import takewhile
from typing import TYPE_CHECKING

from . import _errors
from ._config import Wish
from ._wire import Reply

if TYPE_CHECKING:
    from ._hold import Hold


class KeyIndex:
    """The held locks by key. Those of one key do not conflict, so a grant that fits one of them fits all."""

    def __init__(self) -> None:
        self._holds: dict[str, dict[Hold, None]] = {}

    def add(self, hold: Hold) -> None:
        self._holds.setdefault(hold.key, {})[hold] = None

    def remove(self, hold: Hold) -> None:
        holds = self._holds.get(hold.key, {})
        holds.pop(hold, None)
        if not holds:
            self._holds.pop(hold.key, None)

    def holds_of(self, key: str) -> list[Hold]:
        """Any thread may call it."""
        return list(self._holds.get(key, {}).copy())

    def expects_notice(self, wish: Wish, grant: Reply) -> bool:
        """Whether a conflicting lock with a lower token is held, so that the notice of its loss may be in flight."""
        return wish.key in self._holds and any(old.held and old.token < grant.token for old in self._conflicts(wish, grant))

    def _conflicts(self, wish: Wish, grant: Reply) -> list[Hold]:
        holds = (old for old in self._holds[wish.key] if not grant.resource or old.resource in (None, grant.resource))
        return list(takewhile(lambda old: not old.can_share_key_with(wish, grant.token), holds))

    def displace(self, wish: Wish, grant: Reply, not_before: float) -> bool:
        """Ends the locks that conflict with a new grant. Returns False instead if that grant is the earlier one, and was
        overtaken on another connection. A lower token alone does not show that, because another server's can be lower."""
        if wish.key not in self._holds:
            return True
        conflicts = self._conflicts(wish, grant)
        if any(old.held and grant.token < old.token and not_before <= old.received for old in conflicts):
            return False
        for old in conflicts:
            with suppress(_errors.NotHeldError):
                old.check()  # an expiry keeps its own reason
                old.lose(_errors.DENIED)
        return True
