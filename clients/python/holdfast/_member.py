"""One address: a connection to it is kept up in the background."""

from __future__ import annotations

import asyncio
import errno
import os
import random
import socket
import ssl
import sys
from collections.abc import Iterator
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext
from functools import partial
from typing import Protocol

from ._clusters import ListedClusters
from ._config import Config, split_address
from ._connection import Connection, Listener, PortError
from ._errors import ClosedError
from ._first_byte import FirstByte
from ._fork import inode
from ._identity import Identity
from ._key_pair import renewed
from ._listed import ListedInstances
from ._observe import ConnectionStatus
from ._resolve import LOOKUP_TIMEOUT, Resolved, resolve
from ._timeout import NodeTimeout
from ._tls import TokenTLS
from ._waiting import Bell, now
from ._wire import FrameError

CONNECT_TIMEOUT = 5.0  # of dialling, the TLS handshake and the hello together, from the end of the name lookup
ADDRESS_TIMEOUT = 2.0  # of dialling one address of a name that has more
LONG_STALL = 1.0  # of this process, after which the node may have stopped waiting for the hello

# An attempt may hang for as long as a release is retried, although a new one would succeed. It must not be cut short,
# because a slow link needs that time. So while an urgent request waits, further attempts start beside it.
OVERLAP_EVERY = 1.0
FIRST_TLS_OVERLAP = 2.0  # replaces it after the first attempt with TLS, so that a slow link has time to answer
MAX_ATTEMPTS = 11  # of one member at a time, even if they outlast CONNECT_TIMEOUT

# On a link with little bandwidth, further TLS handshakes would slow the first beyond its time limit. So an address counts
# as a slow link, and gets no further attempts, from the first byte that a handshake receives until a handshake ends within
# PROMPT_HANDSHAKE or a connection is welcomed.
PROMPT_HANDSHAKE = 0.25

USER_TIMEOUT: int = getattr(socket, "TCP_USER_TIMEOUT", 0)  # 0 = this system has none

# Keeps an address that nodes name, but which cannot be reached, from being
# dialled over and over. It is the time for which a client may miss a node that
# has just restarted and was made the active at once.
MIN_KICK = 0.25


class Host(Protocol):
    """Who keeps the members."""

    config: Config
    listed: ListedInstances
    clusters: ListedClusters
    urgent_waiters: int
    slow_links: set[str]
    inodes: dict[int, int | None]

    def joined(self, member: Member, connection: Connection) -> None: ...

    def failed(self, member: Member, error: Exception) -> None: ...

    def removed(self, member: Member, served: bool) -> None: ...


class Member:
    """Dials an address, says hello, waits until the connection ends, and dials again."""

    def __init__(self, host: Host, listener: Listener, address: str, followed: bool = False) -> None:
        self.address = address
        self.followed = followed  # named by a node, not configured: not dialled again once it ends
        self.scout = False  # see _scouts.py; implies followed
        self.spare = False  # another member dials the same address, so its attempts never overlap
        self.target = ""  # the IP address to dial; empty = any of the host's
        self.reported: Identity | None = None  # what the welcome must match; None = accept any node
        self.redirector: Identity | None = None  # of the node whose redirect leads here
        self.dialled = 0.0  # when the address was last dialled, by this member or a scout
        self.began = 0.0  # when the attempt began whose outcome the host was last told
        self.failed_dial = 0.0  # an attempt that began at this time or later has failed
        self.connection: Connection | None = None
        self.node = ""  # who answered there last
        self.error: Exception | None = None  # why there is no connection
        self.logged: str | None = None  # the last such error that was logged since it had one
        self.socket: socket.socket | None = None

        self._host = host
        self._config = host.config
        self._listener = listener
        self._principal = self  # for whom it dials
        self._attempts: dict[asyncio.Task[Connection | Exception], Member] = {}  # in flight, oldest first, with who dials
        self._attempt_ended = Bell()
        self._attempt_began = 0.0  # of its own latest attempt
        self._timeout = NodeTimeout(CONNECT_TIMEOUT)  # of that attempt
        self._first_byte: FirstByte | None = None  # of the latest TLS handshake
        self._kicked = False
        self._kick = Bell()
        self._kick_interval = MIN_KICK

    @property
    def _tls(self) -> ssl.SSLContext | None:
        return self._config.tls_for(self.address)

    @property
    def untried(self) -> bool:
        """Whether its first attempt has yet to end."""
        return self.connection is None and self.error is None

    def kick(self) -> None:
        """Has the address dialled now rather than later."""
        self.dial_within(MIN_KICK)

    def dial_within(self, interval: float) -> None:
        """Makes the next attempt begin at most `interval` after the start of the last."""
        self._kicked, self._kick_interval = True, interval
        self._kick.ring()

    def hurry(self, patience: float) -> None:
        """Has the address dialled now, also beside attempts that have all been in flight for longer than `patience`."""
        if self._attempts and now() - self.dialled > patience:
            self._overlap()
        self.kick()

    def sockets(self) -> list[socket.socket]:
        diallers = self, *self._attempts.values()
        duplicates = [dialler._first_byte.duplicate for dialler in diallers if dialler._first_byte is not None]
        return [sock for sock in (*(dialler.socket for dialler in diallers), *duplicates) if sock is not None]

    def status(self) -> ConnectionStatus:
        connection = self.connection
        if connection is None:
            return ConnectionStatus(self.address, self.node, "disconnected", 0, self.error)
        return ConnectionStatus(
            self.address, self.node, "standby" if connection.standby else "connected", connection.pending, None
        )

    async def run(self) -> None:
        first = True
        while True:
            began = now()
            served = await self._session()
            if self.followed:
                self._host.removed(self, served)
                return
            pause = self._pause(first or served)
            if not served:  # count from attempt to attempt, but never hammer
                pause = max(pause - (now() - began), pause / 8)
            await self._rest(pause, began)
            first = False

    def _pause(self, first: bool) -> float:
        """Returns how long to wait: not in step with others who lost the same node at the same moment."""
        every = self._config.reconnect
        return random.uniform(0, every / 2) if first else random.uniform(0.8, 1.2) * every

    async def _rest(self, pause: float, began: float) -> None:
        until = now() + pause
        if self._kicked or await self._kick.wait(until):
            left = min(until, began + self._kick_interval) - now()
            if left > 0:
                await asyncio.sleep(left)

    async def _session(self) -> bool:
        """Makes one attempt. Returns True after the life of a connection, False if there was none."""
        connection = self.connection or await self._dial()
        if connection is None:
            return False
        # The connection outlives this task: when asyncio.run cancels all tasks, the others still have locks to release.
        await asyncio.shield(connection.closed)
        return True

    async def _dial(self) -> Connection | None:
        """Joins with the first attempt that succeeds, and ends the others. Returns None when all have failed."""
        self._kicked = False
        try:
            connection = await self._first_connection()
        except asyncio.CancelledError:
            await asyncio.gather(*self._end_attempts(), return_exceptions=True)
            raise
        self._end_attempts()
        if connection is not None:
            self._kicked = False
            self._host.joined(self, connection)
        return connection

    async def _first_connection(self) -> Connection | None:
        self._start_attempt(self)
        due = now() + (FIRST_TLS_OVERLAP if self._tls else OVERLAP_EVERY)
        while self._attempts:
            has_ended = await self._attempt_ended.wait(due)
            for attempt in [each for each in self._attempts if each.done()]:
                is_oldest = attempt is next(iter(self._attempts))
                self.began = self._attempts.pop(attempt)._attempt_began
                outcome = attempt.result()
                if isinstance(outcome, Connection):
                    return outcome
                if is_oldest:  # callers give up after failures, which they must not while an older attempt may succeed
                    self._host.failed(self, outcome)
            if self._attempts and not has_ended:
                due = now() + OVERLAP_EVERY
                if self._host.urgent_waiters:
                    self._overlap()
        return None

    def _overlap(self) -> None:
        """Starts an attempt beside those in flight, if that is allowed."""
        if not self.spare and self.address not in self._host.slow_links and len(self._attempts) < MAX_ATTEMPTS:
            self._start_attempt(self._deputy())

    def _deputy(self) -> Member:
        """Returns a member that makes one attempt for this one, with a socket of its own."""
        deputy = Member(self._host, self._listener, self.address)
        deputy.target, deputy._principal = self.target, self
        return deputy

    def _start_attempt(self, dialler: Member) -> None:
        self.dialled = now()
        attempt = asyncio.create_task(dialler._attempt())
        attempt.add_done_callback(lambda _: self._attempt_ended.ring())
        self._attempts[attempt] = dialler

    def _end_attempts(self) -> list[asyncio.Task[Connection | Exception]]:
        attempts, self._attempts = self._attempts, {}
        for attempt in attempts:
            attempt.cancel()
            if attempt.done() and not attempt.cancelled() and isinstance(outcome := attempt.result(), Connection):
                outcome.close(ClosedError("the connection is not needed"))
        return list(attempts)

    async def _attempt(self, again: bool = False) -> Connection | Exception:
        self._attempt_began = now()
        self._timeout = NodeTimeout(CONNECT_TIMEOUT)
        try:
            async with self._timeout:
                return await self._open()
        except Exception as error:  # of any kind: callers wait for the outcome of this attempt
            if self._timeout.stalled > LONG_STALL and not again:
                return await self._attempt(again=True)
            return _explained(error, self._config.token_tls)

    async def _open(self) -> Connection:
        """Returns a connection with an accepted welcome."""
        connection = Connection(self.address, self._config, self._listener, self._admit)
        try:
            await self._connect(connection)
        except asyncio.CancelledError:
            connection.close(ClosedError("the client was closed"))
            raise
        except Exception as error:
            connection.close(error)
            raise
        return connection

    def _admit(self, connection: Connection) -> None:
        """Raises if the node that sent a welcome is refused."""
        found = connection.identity
        redirector, reported = self._principal.redirector, self._principal.reported
        if redirector and (reason := redirector.redirect_refusal(found)):
            raise FrameError(reason)
        if reported and not reported.matches(found):
            raise FrameError("not a node of the cluster that reported this address")
        self._host.listed.admit(self.address, found)
        if not self._principal.followed:
            self._host.clusters.admit(connection)

    async def _connect(self, connection: Connection) -> None:
        host, port = split_address(self.address)
        loop = asyncio.get_running_loop()
        with self._timeout.paused():
            found = await _look_up(self.target or host, port)
        for last, (family, kind, protocol, _, address) in enumerate(found, 1 - len(found)):
            self.socket = socket.socket(family, kind, protocol)
            try:
                self._set_up(self.socket)
                timeout: AbstractAsyncContextManager[None] = nullcontext()
                if last:
                    timeout = NodeTimeout(ADDRESS_TIMEOUT)
                async with timeout:
                    await loop.sock_connect(self.socket, address)
                break
            except BaseException as error:
                self.socket.close()
                if last == 0 or not isinstance(error, OSError):
                    raise
        with self._timed_handshake():
            await loop.create_connection(
                lambda: connection,
                sock=self.socket,
                ssl=renewed(self._tls),
                server_hostname=(self._config.tls_server_name or host) if self._tls else None,
            )
        await connection.hello()
        self._host.slow_links.discard(self.address)

    @contextmanager
    def _timed_handshake(self) -> Iterator[None]:
        """Surrounds the TLS handshake, if there is one, and records whether the link is slow."""
        if not self._tls or self.socket is None:
            yield
            return
        began = now()
        first_byte = self._first_byte = FirstByte(self.socket, partial(self._host.slow_links.add, self.address))
        try:
            if first_byte.duplicate is not None:
                self._host.inodes[first_byte.duplicate.fileno()] = inode(first_byte.duplicate.fileno())
            yield
        finally:
            first_byte.close()
            if now() - began < PROMPT_HANDSHAKE:
                self._host.slow_links.discard(self.address)

    def _set_up(self, sock: socket.socket) -> None:
        self._host.inodes[sock.fileno()] = inode(sock.fileno())
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if USER_TIMEOUT:
            silence = self._config.ping_interval + self._config.ping_timeout
            sock.setsockopt(socket.IPPROTO_TCP, USER_TIMEOUT, int(silence * 1000))


async def _look_up(host: str, port: int) -> Resolved:
    try:
        async with NodeTimeout(LOOKUP_TIMEOUT):
            return await resolve(host, port)
    except TimeoutError:
        raise TimeoutError(f"the name lookup took more than {LOOKUP_TIMEOUT:.0f} s") from None


def _explained(error: Exception, token_tls: TokenTLS | None) -> Exception:
    if isinstance(error, TimeoutError) and not str(error):
        return TimeoutError(f"no answer within {CONNECT_TIMEOUT:.0f} s")
    if isinstance(error, ssl.SSLError) and error.reason == "WRONG_VERSION_NUMBER":
        message = "this port does not speak TLS"
        return PortError(f"{message} ({token_tls.advice})") if token_tls else ConnectionError(message)
    if isinstance(error, OSError) and error.errno and not isinstance(error, (ssl.SSLError, socket.gaierror)):
        return ConnectionError(_system_message(error).lower())  # asyncio's words do not say what was wrong
    return error


def _system_message(error: OSError) -> str:
    code = error.errno or 0
    if sys.platform == "win32":  # os.strerror does not know the codes of its sockets
        import ctypes

        if isinstance(error, ConnectionRefusedError):
            return "connection refused"
        if error.winerror or code >= errno.WSABASEERR:
            return ctypes.FormatError(error.winerror or code).rstrip(".")
    return os.strerror(code)
