"""Two clusters would both grant a key. So a client takes no lock while its listed addresses lead to more than one."""

from ._connection import Connection
from ._identity import Identity
from ._wire import FrameError


class TwoClustersError(FrameError):
    """The refusal of a node, because another listed address leads to another cluster."""


class ListedClusters:
    """The open connections to listed addresses, and the nodes that were refused because of them."""

    def __init__(self) -> None:
        self.refused: dict[str, Identity] = {}  # by address, until the next attempt there ends
        self._admitted: list[Connection] = []  # one that has ended stays until the next attempt at its address ends

    def admit(self, connection: Connection) -> None:
        """Records a welcome at a listed address, and raises TwoClustersError if it is refused."""
        self._forget_ended(connection.address)
        if reason := self._conflict(connection.address, connection.identity):
            self.refused[connection.address] = connection.identity
            raise TwoClustersError(reason)
        self.refused.pop(connection.address, None)
        self._admitted.append(connection)

    def recheck(self, connection: Connection) -> None:
        """Raises TwoClustersError if a node that was still starting has turned out to be in another cluster."""
        if connection in self._admitted and (reason := self._conflict(connection.address, connection.identity)):
            self._admitted.remove(connection)
            raise TwoClustersError(reason)

    def failed(self, address: str, error: Exception) -> None:
        """Records a failed attempt at a listed address."""
        self._forget_ended(address)
        if not isinstance(error, TwoClustersError):
            self.refused.pop(address, None)

    @property
    def refusal(self) -> str:
        """Why the list is refused; empty if it is not."""
        for address, found in self.refused.items():
            if reason := self._conflict(address, found):
                return f"{address}: {reason}"
        return ""

    def _forget_ended(self, address: str) -> None:
        self._admitted = [other for other in self._admitted if other.alive or other.address != address]

    def _conflict(self, address: str, found: Identity) -> str:
        for other in self._admitted:
            counts = other.alive or self.refused  # a failover can end all connections, and must not let the other cluster in
            if counts and other.address != address and found.is_separate_from(other.identity):
                return (
                    f'node "{found.node}" there and node "{other.identity.node}" at {other.address} belong to two clusters'
                    f' (IDs "{found.cluster}" and "{other.identity.cluster}"): list the addresses of one cluster only'
                )
        return ""
