"""Two nodes that were never clustered would both grant a key. So a client with several addresses uses a standalone node
only if all of them lead to it."""

from collections.abc import Iterable

from ._identity import Identity
from ._wire import FrameError


class NoPeersError(FrameError):
    """The refusal of a standalone node. If it is a new instance at its address, the others may lead to it too by now."""

    is_new_instance = False


class ListedInstances:
    """The instance ID of the latest welcome at each listed address."""

    def __init__(self, addresses: Iterable[str]) -> None:
        self._instances = dict.fromkeys(addresses, "")

    def admit(self, address: str, found: Identity) -> None:
        """Records a welcome from any address, and raises NoPeersError if it is refused."""
        is_new_instance = self._instances.get(address, found.instance) != found.instance
        if is_new_instance:
            self._instances[address] = found.instance
        if len(self._instances) < 2 or found.cluster or not found.active:
            return
        for other, known in self._instances.items():
            if other != address and (not known or known != found.instance):
                error = NoPeersError(
                    f"node {found.node or address} has no peers, and the listed address {other} is not known to lead to it:"
                    " set HOLDFAST_PEERS on the nodes, or list only one address"
                )
                error.is_new_instance = is_new_instance
                raise error


def met_new_instance(error: Exception | None) -> bool:
    return isinstance(error, NoPeersError) and error.is_new_instance
