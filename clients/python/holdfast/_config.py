"""What a client, and one acquire, are told."""

from __future__ import annotations

import itertools
import logging
import math
import os
import socket
import ssl
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from . import _wire
from ._label import Label, encode_label
from ._observe import Observer
from ._tls import TokenTLS, Unset
from ._version import __version__

if TYPE_CHECKING:
    from ._hold import Hold

SOFTWARE = f"holdfast-python/{__version__}"

_LOGIN_PROBLEM = "an address has a login (the part before @): write it as host:port, and give an auth token separately"

MAX_ADDRESSES = 64  # far above the 8 nodes of a cluster: a node may have several
MAX_AUTH = 4096  # keeps a hello with the longest owner well within one frame
MAX_SETTING = 86_400.0
DEFAULT_PORT = 7620
DEFAULT_ADDRESS = "127.0.0.1:7620"

Duration = float | timedelta  # a number means seconds


def in_seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def wait_seconds(wait: Duration | None) -> float | None:
    """Returns None for no limit, which True also means, as in threading.Lock.acquire."""
    return None if wait is None or wait is True else in_seconds(wait)


class _NotGiven(str):
    """The default of an option for which None is a mistake, as from os.environ.get, and "" has a meaning."""

    def __repr__(self) -> str:
        return "..."


NOT_GIVEN: str = _NotGiven()


class FileToken(str):
    """An auth token from a file. It is a string so that it passes through the constructors as `auth_token`."""

    reload: Callable[[], str]


@dataclass(frozen=True)
class Config:
    """The settings of a client. Times are in seconds."""

    addresses: tuple[str, ...]
    owner: str | None  # None = default_owner()
    auth_token: str = field(repr=False)
    tls: ssl.SSLContext | None  # for every address
    token_tls: TokenTLS | None  # if TLS is neither on nor off, and there is an auth token, which a reload never empties
    tls_server_name: str  # empty = the host of each address
    reconnect: float  # between two attempts of one connection
    release_retry: float  # for how long a release is retried
    ping_interval: float  # longest silence before a ping
    ping_timeout: float  # longest silence after one
    patient: bool
    follow: bool
    observer: Observer | None

    def current_auth_token(self) -> str:
        return self.auth_token.reload() if isinstance(self.auth_token, FileToken) else self.auth_token

    def tls_for(self, address: str) -> ssl.SSLContext | None:
        return self.tls if self.token_tls is None else self.token_tls.context_for(split_address(address)[0])


def make_config(
    addresses: str | Iterable[str],
    auth_token: str,
    tls: ssl.SSLContext | bool | Unset | None,
    tls_server_name: str,
    owner: str | None,
    reconnect: Duration,
    release_retry: Duration,
    ping_interval: Duration,
    ping_timeout: Duration,
    patient: bool,
    follow: bool,
    observer: Observer | None,
) -> Config:
    """Checks the arguments of a client. The ValueError says which is wrong."""
    listed = tuple(address.strip() for address in addresses.split(",")) if isinstance(addresses, str) else tuple(addresses)
    listed = _without_logins(tuple(map(_with_default_port, listed)))
    reconnect, release_retry = in_seconds(reconnect), in_seconds(release_retry)
    ping_interval, ping_timeout = in_seconds(ping_interval), in_seconds(ping_timeout)
    if not 1 <= len(listed) <= MAX_ADDRESSES:
        raise ValueError(f"addresses: {len(listed)}; must be 1 to {MAX_ADDRESSES}")
    for address in listed:
        split_address(address)
    if len(set(listed)) < len(listed):
        raise ValueError(f"addresses: one is there twice: {', '.join(listed)}")
    if owner is not None:
        _wire.check_text("owner", owner, _wire.MAX_OWNER)
    if not isinstance(auth_token, str):
        raise TypeError(f"auth_token: {type(auth_token).__name__}; must be a string, empty for none")
    if tls is None:
        tls = bool(tls_server_name) or Unset.OPTION
    if not (isinstance(tls, (bool, Unset)) or hasattr(tls, "wrap_bio")):  # gevent and eventlet replace the class SSLContext
        raise TypeError(f"tls: {type(tls).__name__}; must be True, False or an ssl.SSLContext")
    if tls_server_name and not tls:
        raise ValueError("tls_server_name: not together with tls=False")
    if len(auth_token.encode()) > MAX_AUTH:
        raise ValueError(f"auth_token: more than {MAX_AUTH} bytes")
    for name, value in (
        ("reconnect", reconnect),
        ("release_retry", release_retry),
        ("ping_interval", ping_interval),
        ("ping_timeout", ping_timeout),
    ):
        if not 0.001 <= value <= MAX_SETTING:
            raise ValueError(f"{name}: {value}; must be 0.001 to {MAX_SETTING:.0f} seconds")
    context, token_tls = None, None
    if not isinstance(tls, Unset):
        context = ssl.create_default_context() if tls is True else tls or None
    elif auth_token:
        token_tls = TokenTLS(tls)
    return Config(
        listed,
        owner,
        auth_token,
        context,
        token_tls,
        tls_server_name,
        reconnect,
        release_retry,
        ping_interval,
        ping_timeout,
        patient,
        follow,
        observer,
    )


def refuse_login(addresses: Iterable[str]) -> None:
    """Call it before quoting any of the addresses: a password with a comma spans two of them."""
    if any("@" in address for address in addresses):
        raise ValueError(_LOGIN_PROBLEM)


def _without_logins(addresses: tuple[str, ...]) -> tuple[str, ...]:
    """Leaves out the addresses with a login, which can never connect. Refuses a malformed list that has one, unquoted."""
    usable = tuple(address for address in addresses if "@" not in address)
    if usable == addresses:
        return addresses
    with suppress(ValueError):
        for address in addresses:
            split_address(address)
        if usable and len(set(addresses)) == len(addresses) <= MAX_ADDRESSES:
            logging.getLogger("holdfast").warning("ignoring an address: %s", _LOGIN_PROBLEM)
            return usable
    raise ValueError(_LOGIN_PROBLEM)


def _with_default_port(address: str) -> str:
    if address.startswith("[") and address.endswith("]"):
        return f"{address}:{DEFAULT_PORT}"
    is_host = address and not address.isdigit() and not any(c in ":[]/, " for c in address)
    return f"{address}:{DEFAULT_PORT}" if is_host else address


def split_address(address: str) -> tuple[str, int]:
    """Returns host and port of "host:port" or "[::1]:port"."""
    host, colon, port = address.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif ":" in host:
        colon = ""  # an IPv6 address without brackets: nobody can tell where its port begins
    if not (colon and host and len(host) <= 253 and port.isascii() and port.isdigit() and 0 < int(port) < 65536):
        raise ValueError(f"address {address[:300]!r}: write it as host:port, such as 127.0.0.1:7620")
    return host, int(port)


def default_owner() -> str:
    """Returns host/program:pid, without what the protocol refuses."""
    program = os.path.basename(sys.argv[0]) if sys.argv and sys.argv[0] else "python"
    name = "".join(c if c.isprintable() else "_" for c in f"{socket.gethostname()}/{program}")
    tail = f":{os.getpid()}"
    return name.encode(errors="replace")[: _wire.MAX_OWNER - len(tail)].decode(errors="ignore") + tail


_attempts = itertools.count(2)  # a first request counts as 1


class Wish(NamedTuple):
    """One acquire as its caller wants it. Times are in seconds."""

    key: str
    raw_key: bytes
    lease_ms: int = 0  # 0 = the server's default
    flags: int = 0
    slots: int = 0
    ticket: bytes = b""  # empty = a fresh one for each acquire
    auto_extend: bool = False
    max_hold: float = 0.0  # with auto_extend only
    patient: bool = False  # goes on although no node can be reached
    value: bytes = b""
    weight: int = 1  # `flags` omits WEIGHT: a request that only finds the ticket must suit any node
    owner: bytes = b""  # empty = the client's
    blockers: tuple[Hold, ...] = ()  # of the key, which cannot be released while this acquire waits; see _deadlock.py
    enclosing: tuple[Hold, ...] = ()  # likewise, because this acquire runs inside their blocks; see _nesting.py
    extends_by_default: bool = False  # `auto_extend` is what a block does, and was not asked for
    resource: str | None = None  # the pattern, if the key is a pool

    @property
    def is_named(self) -> bool:
        """Whether the ticket is its user's."""
        return bool(self.ticket)

    def outside_block(self) -> Wish:
        """Returns the wish of a plain acquire, which by default is extended only if it names no lease."""
        if not self.extends_by_default:
            return self
        if not self.lease_ms:
            if self.is_named:
                raise ValueError("ticket: pass lease or auto_extend too, because its grant can be handed on; or use a block")
            return self
        if self.max_hold != math.inf:
            raise ValueError("max_hold: needs auto_extend=True if acquire names a lease; without it the lease ends the lock")
        return self._replace(auto_extend=False)

    def next_attempt(self) -> int:
        """Numbers a repeated acquire, so that a node recognizes an earlier request that arrives late. A caller's ticket
        gets no number, because other processes may use it."""
        return 0 if self.is_named else next(_attempts)


def make_wish(
    key: str,
    lease: Duration | None,
    shared: bool,
    slots: int,
    auto_extend: bool | None,
    max_hold: Duration,
    bound: bool,
    contended: bool,
    ticket: bytes | None,
    value: str,
    resize: bool,
    weight: int,
    owner: Label | None,
    resource: str | None = None,
) -> Wish:
    """Checks the arguments of a lock. The ValueError says which is wrong."""
    raw_key = _wire.check_text("key", key, _wire.MAX_KEY, least=1)
    if not isinstance(slots, int):
        raise TypeError(f"slots: {slots!r}; must be a whole number")
    if not 1 <= slots <= 0xFFFF:
        raise ValueError(f"slots: {slots}; must be 1 to 65535")
    if shared and slots > 1:
        raise ValueError(f"slots: {slots} together with shared: a semaphore has no shared mode")
    if not isinstance(weight, int):
        raise TypeError(f"weight: {weight!r}; must be a whole number")
    if not 1 <= weight <= _wire.MAX_WEIGHT:
        raise ValueError(f"weight: {weight}; must be 1 to {_wire.MAX_WEIGHT}")
    if shared and weight > 1:
        raise ValueError(f"weight: {weight} together with shared: only a semaphore has slots")
    if weight > slots:
        raise ValueError(f"weight: {weight} is more than slots, which is {slots}")
    if shared and resize:
        raise ValueError("resize: not together with shared; only a semaphore has a size")
    if resource is not None:
        _wire.check_resource(resource, pattern=True)
        if slots > 1 or shared or resize or contended:
            raise ValueError("resource: not together with slots, weight, resize, shared or on_contended")
    raw_value = b"" if value == "" else _wire.check_text("value", value, _wire.MAX_VALUE, controls=True)
    max_hold = in_seconds(max_hold)
    if not max_hold > 0:
        raise ValueError(f"max_hold: {max_hold}; must be more than 0 seconds")
    extends = auto_extend is None or bool(auto_extend)
    if max_hold != math.inf and not extends:
        raise ValueError("max_hold: not together with auto_extend=False, where the lease ends the lock")
    if ticket is not None and not (isinstance(ticket, bytes) and len(ticket) == 16 and any(ticket)):
        raise ValueError("ticket: 16 bytes from a cryptographic random source, such as secrets.token_bytes(16)")
    flags = shared * _wire.SHARED | bound * _wire.BOUND | contended * _wire.CONTENDED
    if resize:
        flags |= _wire.RESIZE
    if raw_value:
        flags |= _wire.VALUE
    lease_ms = 0 if lease is None else milliseconds("lease", lease)
    raw_owner = encode_label(owner)
    return Wish(
        key, raw_key, lease_ms, flags, slots, ticket or b"", extends, max_hold, False, raw_value, weight, raw_owner,
        (), (), auto_extend is None, resource,
    )


def milliseconds(name: str, duration: Duration) -> int:
    """Rounds up: nothing positive may become 0, which has another meaning."""
    seconds, most = in_seconds(duration), _wire.U32 // 1000
    if not 0 < seconds <= most:
        raise ValueError(f"{name}: {seconds}; must be more than 0 and at most {most} seconds")
    return max(1, -int(-seconds * 1000 // 1))


def delay_milliseconds(delay: Duration) -> int:
    return 0 if in_seconds(delay) <= 0 else milliseconds("delay", delay)
