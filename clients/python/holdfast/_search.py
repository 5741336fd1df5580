"""The search for the active.

While no node is known to serve, all callers of a client wait for one search, which asks every node by a request that only
an active serves. Whoever answers it is the active, and all go on at once. Were each caller to ask for itself, a thousand
of them would keep the standbys busy at the very moment when one of them is to take over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Protocol

from ._connection import Connection
from ._waiting import Pauses, now

PROBE_KEY = b"holdfast-ready"  # released with token 0, which is never given

# The next active appears within milliseconds after the last one has died.
FIRST_PAUSE_AFTER_LOSS = 0.005

# How long ago the last search must have ended for the next to begin anew. Otherwise it goes on with the pauses of the
# last one, or a node that serves some requests and turns others away would be asked without end.
STEADY = 1.0


class Nodes(Protocol):
    """Whom to ask."""

    closing: bool
    starting: bool

    def pick(self) -> Connection | None: ...

    def connections(self) -> Iterable[Connection]: ...

    def explore(self) -> None: ...

    def trust(self, connection: Connection) -> None: ...


class Search:
    def __init__(self, nodes: Nodes) -> None:
        self.lost = False  # an active that had served is gone, and no other was named

        self._nodes = nodes
        self._callers = 0
        self._pauses = Pauses()
        self._timer: asyncio.Handle | None = None
        self._ended = float("-inf")

    @contextmanager
    def waited_for(self) -> Iterator[None]:
        """Goes on for as long as somebody is in here and no node is known to serve."""
        self._callers += 1
        if self._timer is None:
            self._begin()
        try:
            yield
        finally:
            self._callers -= 1

    def forget(self) -> None:
        """Has the next search begin anew, however lately there was one, or still is. That is for an active whose connections
        have ended: it has to be dialled before it can turn anybody away again."""
        if self.lost:
            if self._timer is not None:
                self._timer.cancel()
            self._timer, self._ended = None, float("-inf")

    def _begin(self) -> None:
        loop = asyncio.get_running_loop()
        if now() - self._ended >= STEADY:
            self._pauses = Pauses(FIRST_PAUSE_AFTER_LOSS) if self.lost else Pauses()
            if self.lost:
                self.lost = False
                self._timer = loop.call_soon(self._ask)
                return
        self._timer = loop.call_later(self._pauses.next(), self._ask)

    def _ask(self) -> None:
        """Makes one round."""
        if not self._callers or self._nodes.closing or self._nodes.pick() is not None:
            self._timer, self._ended = None, now()
            return
        self._nodes.explore()
        if not self._nodes.starting:
            self._probe()
        self._timer = asyncio.get_running_loop().call_later(self._pauses.next(), self._ask)

    def _probe(self) -> None:
        asked = set()
        for connection in self._nodes.connections():
            question = connection.question
            if question is None or question.done:
                if connection.name not in asked:
                    asked.add(connection.name)
                    connection.question = connection.release(PROBE_KEY, 0)
            elif connection.answered_since(question):
                # It keeps what it is asked until it knows who serves: the callers' requests may wait there too.
                self._nodes.trust(connection)
            else:
                connection.doubt()
