"""A client and a node in virtual time, connected by socket pairs, so that timing is exact on any machine."""

from __future__ import annotations

import asyncio
import socket
import struct
import sys
import time
import unittest
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from unittest import mock

import holdfast
from holdfast import _connection, _member

NOWHERE = bytes(4)  # a redirect without an address and a name


@dataclass
class Request:
    link: Link
    at: float
    op: str
    flags: int
    id: int
    key: bytes
    fields: bytes

    @property
    def options(self) -> int:
        return int.from_bytes(self.fields[{"R": 8, "E": 12}[self.op]:])

    def reply(self, status: str, fields: bytes = b"") -> None:
        self.link.write(self.op + status, self.id, self.key, fields)

    def grant(self, token: int) -> None:
        self.reply("A", struct.pack(">QI", token, int.from_bytes(self.fields[:4]) or 30_000))

    def refuse(self, code: int) -> None:
        self.reply("X", struct.pack(">HH", code, 0))


class Link(asyncio.Protocol):
    """The node's end of a connection."""

    def __init__(self, node: SimulatedNode) -> None:
        self.muted = False
        self._node = node
        self._unread = b""

    def connection_made(self, transport: Any) -> None:
        self._transport: asyncio.Transport = transport
        self._node.links.append(self)

    def data_received(self, data: bytes) -> None:
        self._unread += data
        while len(self._unread) >= (end := 4 + int.from_bytes(self._unread[:4])):
            frame, self._unread = self._unread[:end], self._unread[end:]
            op, flags, size, id = struct.unpack_from(">cBHI", frame, 4)
            at = asyncio.get_running_loop().time()
            self._node.receive(Request(self, at, op.decode(), flags, id, frame[12:12 + size], frame[12 + size:]))

    def write(self, kind: str, id: int, key: bytes, fields: bytes) -> None:
        if not self.muted and not self._transport.is_closing():
            self._transport.write(struct.pack(">I2sHI", 8 + len(key) + len(fields), kind.encode(), len(key), id) + key + fields)

    def cut(self) -> None:
        self._transport.abort()


class SimulatedNode:
    """Grants every acquire with `token` and confirms every other request, unless `hook` returns True for it."""

    def __init__(
        self, features: int, grace_ms: int, name: str = "n1", role: str = "A", instance: str = "", cluster: str = ""
    ) -> None:
        self.token = 1
        self.hook: Callable[[Request], bool] = lambda _: False
        self.links: list[Link] = []
        self._requests: list[Request] = []
        self._welcome = struct.pack(">HcH2sHHIIHH", 1, role.encode(), 2, name.encode(), 0, 1024, 30_000, 86_400_000, 0, 0)
        if features:
            http = f"host:7621 #{instance}".encode() if instance else b""
            self._welcome += struct.pack(">H", len(http)) + http + struct.pack(">II", features, grace_ms)
        if cluster:
            self._welcome += struct.pack(">H", len(cluster)) + cluster.encode()

    def requests(self, ops: str) -> list[Request]:
        return [request for request in self._requests if request.op in ops and request.key != b"holdfast-ready"]

    def cut_all(self) -> None:
        for link in self.links:
            link.cut()

    def receive(self, request: Request) -> None:
        self._requests.append(request)
        if not self.hook(request):
            self.answer(request)

    def answer(self, request: Request) -> None:
        if request.op == "H":
            request.reply("A", self._welcome)
        elif request.op == "A":
            request.grant(self.token)
        elif request.op == "E":
            request.reply("E", request.fields[8:12] if any(request.fields[8:12]) else struct.pack(">I", 30_000))
        else:
            request.reply(request.op)

    def intercept(self, op: str, action: Callable[[Request], object] = lambda _: None, times: int = 1) -> None:
        """Passes the next requests of `op` to `action` instead of answering them."""

        def hook(request: Request) -> bool:
            nonlocal times
            if request.op != op or not times:
                return False
            times -= 1
            action(request)
            return True

        self.hook = hook


class SimulatedTest(unittest.IsolatedAsyncioTestCase):
    """The clock advances only while the event loop has nothing to do. Adding to `now` blocks the loop."""

    async def asyncSetUp(self) -> None:
        loop: Any = asyncio.get_running_loop()
        loop.set_debug(False)
        self.now = time.monotonic()
        self._client: holdfast.AsyncClient | None = None
        select = loop._selector.select
        deadline = loop.call_later(3600, lambda: [task.cancel() for task in asyncio.all_tasks()])  # in virtual time
        self.addCleanup(deadline.cancel)

        def skip_wait(timeout: float | None) -> Any:
            events = select(0)
            if not events and timeout:
                self.now += timeout + 1e-6
            return events

        self.enterContext(mock.patch.object(loop, "time", lambda: self.now))
        self.enterContext(mock.patch.object(loop._selector, "select", skip_wait))
        for name, module in list(sys.modules.items()):
            if name.startswith("holdfast.") and hasattr(module, "now"):
                self.enterContext(mock.patch.object(module, "now", loop.time))

    async def connect(self, features: int = 3, grace_ms: int = 5000) -> tuple[holdfast.AsyncClient, SimulatedNode]:
        """Returns a client with two connections to a new node. Without features it is an older node."""
        loop, node = asyncio.get_running_loop(), SimulatedNode(features, grace_ms)
        if self._client is not None:
            await self._client.close()

        async def dial(_: object, connection: _connection.Connection) -> None:
            near, far = socket.socketpair()
            await loop.connect_accepted_socket(lambda: Link(node), far)
            await loop.create_connection(lambda: connection, sock=near)
            await connection.hello()

        self.enterContext(mock.patch.object(_member.Member, "_connect", dial))
        self._client = holdfast.AsyncClient()
        self.addCleanup(node.cut_all)
        self.addAsyncCleanup(self._client.close)
        await asyncio.sleep(0.01)
        return self._client, node

    async def held_for(self, lock: holdfast.AsyncLock, limit: float = 100) -> float:
        """Returns for how long the lock stays held, to a hundredth of a second."""
        began = self.now
        while lock.held and self.now - began < limit:
            await asyncio.sleep(0.01)
        return self.now - began

    def assert_about(self, seconds: float, wanted: float) -> None:
        self.assertAlmostEqual(seconds, wanted, delta=0.025)
