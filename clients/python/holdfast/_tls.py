"""Decides which connections use TLS, so that an auth token leaves this machine in clear text only on request."""

import enum
import ipaddress
import ssl
from functools import cached_property


class Unset(enum.Enum):
    """TLS is neither on nor off. The value is how the program would turn it off."""

    OPTION = "pass tls=False"
    VARIABLE = "set HOLDFAST_TLS=false"


class TokenTLS:
    """The TLS of a client that has an auth token and no TLS setting."""

    def __init__(self, unset: Unset) -> None:
        self.advice = f"TLS is used because of the auth token; to send it in clear text, {unset.value}"

    def context_for(self, host: str) -> ssl.SSLContext | None:
        return None if is_loopback(host) else self._context

    @cached_property
    def _context(self) -> ssl.SSLContext:
        """Made on first use, because loading the system's CAs is slow."""
        return ssl.create_default_context()


def is_loopback(host: str) -> bool:
    """Judges the host as it is written. What a name resolves to is up to the network."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host.lower() == "localhost"
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback
