"""True and False as a wait mean what they do for threading.Lock."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any
from unittest import mock

import holdfast
from nodes import PATIENCE, NodeTest
from simulated import SimulatedTest


async def work(_: object) -> bool:
    return True


class Tasks(SimulatedTest):
    async def test_true_has_no_limit(self) -> None:
        calls: dict[str, Callable[[], Awaitable[Any]]] = {
            "acquire": lambda: client.lock("jobs").acquire(True),
            "acquire of a lock with a limit": lambda: client.lock("jobs", wait=5).acquire(True),
            "lock": lambda: client.lock("jobs", wait=True).acquire(),
            "lock_all": lambda: client.lock_all(["jobs", "more"], wait=True).acquire(),
            "try_with_lock": lambda: client.try_with_lock("jobs", work, wait=True),
            "lead": lambda: client.lead("jobs", work, wait=True),
        }
        for name, call in calls.items():
            with self.subTest(name):
                client, node = await self.connect()
                node.delay("A", 100)
                self.assertTrue(await call())

    async def test_one_is_a_second(self) -> None:
        client, node = await self.connect()
        node.delay("A", 100)
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock("jobs").acquire(1)
        self.assertEqual(int.from_bytes(node.requests("A")[0].fields[4:8]), 1000)

    async def test_ready(self) -> None:
        with mock.patch("holdfast._member.Member._connect", side_effect=ConnectionRefusedError), self.assertLogs("holdfast"):
            async with holdfast.AsyncClient("127.0.0.1:1") as client:
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(client.ready(True), 100)


class Threads(NodeTest):
    def test_acquire(self) -> None:
        with holdfast.Client(self.node.address) as client:
            holder, lock = client.lock(self.key), client.lock(self.key, wait=PATIENCE)
            holder.acquire()
            self.assertIs(lock.acquire(False), False)
            holder.release_after(1.5)
            self.assertIs(lock.acquire(True), True)
            lock.release()
