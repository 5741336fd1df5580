"""A TLS handshake that has begun to answer gets no further attempts, which would take its bandwidth."""

import asyncio
import logging
import os
import socket
import ssl
import subprocess
import tempfile
import unittest
from contextlib import suppress
from typing import Any
from unittest import mock

import holdfast
from holdfast import _member
from simulated import LOSSLESS, Link, SimulatedNode, SimulatedTest

FIRST_BYTE = 1.8  # how long a slow link takes to deliver it
MAKE_CERTIFICATE = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=node"
    " -addext subjectAltName=IP:127.0.0.1 -keyout node.key -out node.crt"
)


@unittest.skipIf(os.name == "nt", "Windows cannot replace or watch the socket")
class SlowLink(SimulatedTest):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        folder = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(MAKE_CERTIFICATE.split(), cwd=folder, check=True, capture_output=True)
        self.server_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server_tls.load_cert_chain(f"{folder}/node.crt", f"{folder}/node.key")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.load_verify_locations(f"{folder}/node.crt")
        self.node = SimulatedNode(LOSSLESS, 5000)
        self.stalls: list[tuple[int, float]] = []  # for each next dial: after how many bytes it stalls, and for how long
        self.tasks: list[asyncio.Task[Any]] = []
        self.dials = 0
        found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", 1))]
        self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "disabled", True))
        self.enterContext(mock.patch.object(_member, "resolve", mock.AsyncMock(return_value=found)))
        self.enterContext(mock.patch.object(asyncio.get_running_loop(), "sock_connect", self.dial))
        self.addAsyncCleanup(self.stop)
        self.client = holdfast.AsyncClient("127.0.0.1:1", tls=tls, reconnect=86_400)
        self.addAsyncCleanup(self.client.close)

    async def stop(self) -> None:
        for task in self.tasks:
            task.cancel()
        await asyncio.gather(*self.tasks, return_exceptions=True)
        self.node.cut_all()

    async def dial(self, sock: socket.socket, _: object) -> None:
        """Connects the socket to the node through a relay."""
        self.dials += 1
        (near, front), (back, far) = socket.socketpair(), socket.socketpair()
        for each in near, front, back:
            each.setblocking(False)
        with near:
            os.dup2(near.fileno(), sock.fileno(), inheritable=False)
        accept = asyncio.get_running_loop().connect_accepted_socket(lambda: Link(self.node), far, ssl=self.server_tls)
        relay = self.relay(front, back, *(self.stalls.pop(0) if self.stalls else (0, 0.0)))
        self.tasks += asyncio.create_task(accept), asyncio.create_task(relay)

    async def relay(self, front: socket.socket, back: socket.socket, early_bytes: int, stall: float) -> None:
        loop = asyncio.get_running_loop()

        async def copy(source: socket.socket, target: socket.socket) -> None:
            with suppress(OSError):
                while data := await loop.sock_recv(source, 4096):
                    await loop.sock_sendall(target, data)
                target.shutdown(socket.SHUT_WR)

        with front, back:
            async with asyncio.TaskGroup() as group:
                group.create_task(copy(front, back))
                if early_bytes:
                    await asyncio.sleep(FIRST_BYTE)
                    await loop.sock_sendall(front, await loop.sock_recv(back, early_bytes))
                await asyncio.sleep(stall)
                await copy(back, front)

    async def hold(self) -> holdfast.AsyncLock:
        self.node.token += 1
        lock = self.client.lock("jobs", lease=600)
        await lock.acquire()
        await asyncio.sleep(2)
        return lock

    async def count_dials(self, lock: holdfast.AsyncLock) -> int:
        """Ends the connections, and returns how many dials the release takes."""
        self.dials = 0
        self.node.cut_all()
        await asyncio.sleep(0.001)
        await lock.release()
        return self.dials

    async def test_a_handshake_that_has_begun_to_answer_is_not_overtaken(self) -> None:
        lock = await self.hold()
        self.stalls = [(1, 4.5 - FIRST_BYTE)]
        self.assertEqual(await self.count_dials(lock), 1)
        lock = await self.hold()
        self.stalls = [(0, 60)]
        self.assertEqual(await self.count_dials(lock), 2, "after the welcome, a silent handshake is overtaken again")

    async def test_a_prompt_handshake_whose_hello_hangs_is_overtaken(self) -> None:
        lock = await self.hold()
        self.node.intercept("H")
        self.assertEqual(await self.count_dials(lock), 2)

    async def test_a_loop_that_cannot_watch_the_socket_overtakes_no_handshake(self) -> None:
        self.enterContext(mock.patch.object(asyncio.get_running_loop(), "add_reader", side_effect=NotImplementedError))
        lock = await self.hold()
        self.stalls = [(0, 4.5)]
        self.assertEqual(await self.count_dials(lock), 1)
