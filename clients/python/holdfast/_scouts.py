"""Extra connections for a configured address that stands for several nodes.

That is a DNS name with an address per node, or a TCP load balancer. Scouts disturb no existing connection, their failures
are not reported, and they are not redialled: the search for the active node starts new ones as needed.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from ._config import split_address
from ._connection import Listener
from ._member import CONNECT_TIMEOUT, MIN_KICK, Member
from ._resolve import is_ip, resolve
from ._waiting import now

if TYPE_CHECKING:
    from ._roster import Roster

MAX_SCOUTS = 24  # eight dual-stack nodes, and eight more behind a balancer
LOOKUP_EVERY = 1.0


class Scouts:
    def __init__(self, roster: Roster, listener: Listener) -> None:
        self.unlisted = False  # the node last named as active has not been seen at a configured address
        self.lookups: dict[str, asyncio.Task[None]] = {}  # the latest of each configured name

        self._roster = roster
        self._listener = listener
        self._looked_up: float | None = None
        self._initial_lookups: list[asyncio.Task[None]] = []
        self._initial_scouts: list[Member] = []

    @property
    def untried(self) -> bool:
        """Whether a lookup or a scout from the client's start is still in flight."""
        return any(not lookup.done() for lookup in self._initial_lookups) or any(
            scout.connection is None and scout.error is None for scout in self._initial_scouts
        )

    def dial_names(self) -> None:
        """Resolves the configured names and dials each of their addresses."""
        initial = self._looked_up is None
        if self._roster.closing or self._looked_up is not None and now() - self._looked_up < LOOKUP_EVERY:
            return
        self._looked_up = now()
        for address in self._roster.config.addresses:
            previous = self.lookups.get(address)
            if not is_ip(split_address(address)[0]) and (previous is None or previous.done()):
                self.lookups[address] = asyncio.create_task(self._dial_name(address, initial))
        if initial:
            self._initial_lookups = list(self.lookups.values())

    async def _dial_name(self, address: str, initial: bool) -> None:
        families: dict[str, int] = {}
        with suppress(OSError, ValueError):  # the configured member reports failures
            async with asyncio.timeout(CONNECT_TIMEOUT):
                families = {entry[4][0]: entry[0] for entry in await resolve(*split_address(address))}
        if initial:
            self._roster.changed.ring()
        # One IPv4 and one IPv6 address are usually the same node.
        if len(families) < 2 or initial and len(set(families.values())) == len(families):
            return
        for ip in families:
            if not any(member.address == address and member.target == ip for member in self._roster.members):
                self._start(address, ip, initial)

    def dial_balancers(self, active_lost: float) -> None:
        """Redials configured addresses that lead to a standby: a balancer may send the next connection to the active
        node. Without a sign of a balancer it waits longer than a failover takes, to spare the standbys."""
        every = MIN_KICK if self.unlisted else self._roster.config.reconnect
        for member in self._roster.members[:self._roster.configured]:
            if member.connection is not None and now() - max(member.dialled, active_lost) >= every:
                member.dialled = now()
                self._start(member.address, "", False)

    def _start(self, address: str, target: str, initial: bool) -> None:
        if self._roster.closing or sum(member.scout for member in self._roster.members) >= MAX_SCOUTS:
            return
        scout = Member(self._roster, self._listener, address, followed=True)
        scout.scout, scout.target = True, target
        self._roster.add(scout)
        if initial:
            self._initial_scouts.append(scout)
