"""The IP addresses that last worked, for use while DNS fails or is slow."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from ._config import split_address
from ._connection import Connection
from ._identity import Identity
from ._resolve import is_ip

MAX_REMEMBERED = 128


class LastAddress(NamedTuple):
    ip: str
    identity: Identity  # shared with the connection, which keeps it current


class Remembered:
    """Where each host name and port last gave an accepted welcome. The oldest entry makes room."""

    def __init__(self) -> None:
        self._entries: dict[str, LastAddress] = {}

    def add(self, address: str, ip: str, identity: Identity) -> None:
        if not ip or is_ip(split_address(address)[0]):
            return
        self._entries.pop(address, None)
        self._entries[address] = LastAddress(ip, identity)
        if len(self._entries) > MAX_REMEMBERED:
            del self._entries[next(iter(self._entries))]

    def add_advertised(self, address: str, connection: Connection) -> None:
        """Remembers a connection under the address that its node advertises. The client may have reached the node by
        another name, and would need DNS to follow a redirect to it."""
        if "tunnel" in connection.welcome.http.split():  # the IP address may be that of a standby that relays
            return
        last = self._entries.get(address)
        if last and last.identity.instance == connection.identity.instance and last.ip != connection.ip:
            return  # the connection may pass through a load balancer
        with suppress(ValueError):  # a malformed address
            if split_address(address)[1] == split_address(connection.address)[1]:
                self.add(address, connection.ip, connection.identity)

    def get(self, address: str) -> LastAddress | None:
        """Returns nothing for a node without IDs, which could not be told from another server."""
        last = self._entries.get(address)
        return last if last and last.identity != Identity() else None
