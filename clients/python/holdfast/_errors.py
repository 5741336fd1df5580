"""What can go wrong."""

from __future__ import annotations

from . import _wire


class HoldfastError(Exception):
    """Any error of this package, except for wrong arguments (ValueError, TypeError)."""


class NotAcquiredError(HoldfastError, TimeoutError):
    """A node was asked and did not grant the key within the wait. Nothing is held."""


class NotHeldError(HoldfastError):
    """The lock is not held: it was never acquired, or was released before, or is lost (LockLostError)."""


class LockLostError(NotHeldError):
    """The lock ended without being released: what was done under it may not have been covered to the end."""

    _advice = ""

    def __init__(self, key: str, token: int, reason: str) -> None:
        super().__init__(key, token, reason)
        self.key = key
        self.token = token
        self.reason = reason
        """Why, in a few words, such as "its lease ran out"."""

    def __str__(self) -> str:
        return f"lock {self.key!r} (token {self.token}) lost: {self.reason}{self._advice}"


class NoActiveError(HoldfastError, ConnectionError):
    """No node that serves could be reached. The text lists the nodes that were tried."""


class ClosedError(HoldfastError):
    """The client was closed."""


class ServerError(HoldfastError):
    """A node answered with an error."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        """The protocol's error code; docs/internals/protocol.md lists them."""
        self.message = message

    def __str__(self) -> str:
        return f"{self.message} (server error {self.code})"


class UnauthorizedError(ServerError):
    """The auth token is missing or wrong, or does not allow this key."""


class MismatchError(ServerError):
    """The request names other slots, or another mode, than what stands on the key. A pool is a mode."""


class UpgradeNeededError(ServerError):
    """Some nodes are too old for this client or for the request. The message names them."""


def server_error(reply: _wire.Reply) -> ServerError:
    kinds = {
        _wire.UNAUTHENTICATED: UnauthorizedError,
        _wire.NOT_ALLOWED: UnauthorizedError,
        _wire.MISMATCH: MismatchError,
        _wire.UPGRADE_NEEDED: UpgradeNeededError,
    }
    return kinds.get(reply.code, ServerError)(reply.code, reply.message)


LOST_REASONS = {
    "X": "its lease ran out",
    "F": "released by an operator",
    "S": "superseded after a cluster merge",
}
EXPIRED = LOST_REASONS["X"]
DENIED = "the server says that it is not held"
CONNECTION_LOST = "its connection was lost"
HELD_TOO_LONG = "its longest hold is over"
CLIENT_CLOSED = "the client was closed"
FORKED = "it belongs to the process that forked this one"
