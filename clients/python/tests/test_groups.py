"""A failed acquire of several keys waits for its releases, but not for ever."""

from __future__ import annotations

import asyncio
from unittest import mock

import holdfast
from holdfast import _member
from simulated import Request, SimulatedNode, SimulatedTest


def delay_releases(node: SimulatedNode, seconds: float) -> None:
    """Also keeps "b" taken: an acquire waits until it is cancelled, and a try is refused."""

    def hook(request: Request) -> bool:
        if request.op == "R":
            asyncio.get_running_loop().call_later(seconds, node.answer, request)
        elif request.op == "C":
            node.answer(request)
            node.requests("A")[-1].reply("C")
        elif request.key == b"b" and request.flags & 1:
            request.reply("T")
        return request.op in "RC" or request.key == b"b"

    node.hook = hook


class Rollback(SimulatedTest):
    async def test_refused(self) -> None:
        for delay, took in (0.5, 0.5), (1.5, 2.5), (100, 5):  # the first try of a release gets 1 s
            with self.subTest(delay=delay):
                client, node = await self.connect()
                delay_releases(node, delay)
                began = self.now
                self.assertFalse(await client.lock_all(["a", "b"]).acquire(wait=0))
                self.assert_about(self.now - began, took)

    async def test_cancelled(self) -> None:
        for delay, took in (0.5, 0.5), (100, 1):
            with self.subTest(delay=delay):
                client, node = await self.connect()
                delay_releases(node, delay)
                began = self.now
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(client.lock_all(["a", "b"]).acquire(), 0.1)
                self.assert_about(self.now - began, 0.1 + took)

    async def test_a_grant_that_meets_the_cancellation_is_released_too(self) -> None:
        client, node = await self.connect()
        node.hook = lambda request: request.op == "A" and request.key == b"b"
        task = asyncio.create_task(client.lock_all(["a", "b"]).acquire())
        await asyncio.sleep(0.01)
        asyncio.get_running_loop().call_later(0.1, node.requests("A")[1].grant, 2)
        task.cancel()
        await asyncio.wait([task])
        self.assertEqual([request.key for request in node.requests("R")], [b"a", b"b"])

    async def test_the_next_acquire_waits_for_a_cancelled_one(self) -> None:
        client, node = await self.connect()
        delay_releases(node, 0.5)
        lock = client.lock_all(["a", "b"])
        task = asyncio.create_task(lock.acquire())
        await asyncio.sleep(0.01)
        task.cancel()
        self.assertFalse(await lock.acquire(wait=0))

    async def test_no_node_is_connected(self) -> None:
        client, node = await self.connect()
        delay_releases(node, 0)
        task = asyncio.create_task(client.lock_all(["a", "b"]).acquire())
        await asyncio.sleep(0.01)
        with mock.patch.object(_member.Member, "_connect", side_effect=ConnectionRefusedError):
            node.cut_all()
            began = self.now
            await asyncio.wait([task])
        self.assertLess(self.now - began, 6)  # the time for a failover, and no more
        self.assertIsInstance(task.exception(), holdfast.NoActiveError)

    async def test_the_next_acquire_releases_what_is_left_after_a_loss(self) -> None:
        client, node = await self.connect()
        node.intercept("A", lambda request: request.grant(len(node.requests("A"))), times=-1)
        lock = client.lock_all(["jobs", "mail"])
        await lock.acquire()
        before = lock.tokens
        node.links[0].push_loss(before["jobs"], "F")
        await asyncio.sleep(0.01)
        self.assertEqual((lock.held, node.released), (False, []))
        await lock.acquire()
        await asyncio.sleep(0.01)
        self.assertEqual((lock.held, node.released), (True, [before["mail"]]))
