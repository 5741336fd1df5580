"""Notices the first byte of a TLS handshake, which asyncio does not report."""

import asyncio
import socket
import sys
from collections.abc import Callable
from contextlib import suppress


class FirstByte:
    """Watches a duplicate of a connected socket, because the event loop reserves the original for its transport. If it
    cannot, as on Windows, it assumes that a byte has arrived."""

    def __init__(self, sock: socket.socket, on_arrival: Callable[[], None]) -> None:
        self.duplicate: socket.socket | None = None  # None unless it is watching
        self._on_arrival = on_arrival
        self._loop = asyncio.get_running_loop()
        if sys.platform != "win32":
            with suppress(OSError, NotImplementedError):
                self._watch(sock.dup())
        if self.duplicate is None:
            on_arrival()

    def close(self) -> None:
        duplicate, self.duplicate = self.duplicate, None
        if duplicate is not None:
            with duplicate:
                self._loop.remove_reader(duplicate.fileno())

    def _watch(self, duplicate: socket.socket) -> None:
        try:
            self._loop.add_reader(duplicate.fileno(), self._on_readable, duplicate)
        except BaseException:
            duplicate.close()
            raise
        self.duplicate = duplicate

    def _on_readable(self, duplicate: socket.socket) -> None:
        has_arrived = _has_received(duplicate)
        self.close()
        if has_arrived:
            self._on_arrival()


def _has_received(readable: socket.socket) -> bool:
    """Tells data from the end of the connection."""
    try:
        return bool(readable.recv(1, socket.MSG_PEEK))
    except BlockingIOError:  # the transport has read it
        return True
    except OSError:
        return False
