"""An acquire of several keys needs few round trips. If it fails, it waits for its releases, but not for ever."""

import asyncio
from collections.abc import Callable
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
        task = asyncio.create_task(client.lock_all(["a", "b"]).acquire(wait=60))
        await asyncio.sleep(0.01)
        with mock.patch.object(_member.Member, "_connect", side_effect=ConnectionRefusedError):
            node.cut_all()
            began = self.now
            await asyncio.wait([task])
        self.assert_about(self.now - began, 60)  # the wait, and no time for the releases
        self.assertRaises(holdfast.NoActiveError, task.result)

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


KEYS = [f"key/{i:03}" for i in range(300)]
ROUND_TRIP = 0.1


class Table:
    """The locks of a node that responds after ROUND_TRIP. `taken` are another client's."""

    def __init__(self, node: SimulatedNode, *taken: str) -> None:
        self.held: set[str] = set()
        self.taken = set(taken)
        self.waiting: list[Request] = []
        self.scripted: dict[str, Callable[[Request], object]] = {}  # by key: what happens to its requests instead
        self._node = node
        node.hook = lambda request: bool(asyncio.get_running_loop().call_later(ROUND_TRIP, self._execute, request))

    def _execute(self, request: Request) -> None:
        key = request.key.decode()
        if key in self.scripted:
            self.scripted[key](request)
            return
        if request.op == "A" and key in self.taken | self.held:
            if request.flags & 1:
                request.reply("T")
            else:
                self.waiting.append(request)
            return
        if request.op == "A":
            self.held.add(key)
            self._node.token += 1
        elif request.op == "R":
            self.held.discard(key)
        elif request.op == "C" and self.waiting:
            self.waiting.pop().reply("C")
        self._node.answer(request)

    def free(self) -> None:
        self.taken.clear()
        self._execute(self.waiting.pop())


class Together(SimulatedTest):
    async def test_round_trips_for_free_keys(self) -> None:
        for count, wait, trips in (1, None, 1), (64, None, 2), (64, 60, 2), (300, None, 4), (5, 0, 5):
            with self.subTest(count=count, wait=wait):
                client, node = await self.connect()
                table, lock, began = Table(node), client.lock_all(KEYS[:count]), self.now
                self.assertTrue(await lock.acquire(wait=wait))
                self.assertEqual(round((self.now - began) / ROUND_TRIP), trips)  # virtual time
                self.assertEqual((list(lock.tokens), table.held), (KEYS[:count], set(KEYS[:count])))

    async def test_only_earlier_keys_are_held_during_a_wait(self) -> None:
        for taken in range(8):
            with self.subTest(taken=taken):
                client, node = await self.connect()
                table, lock = Table(node, KEYS[taken]), client.lock_all(KEYS[:8])
                task = asyncio.create_task(lock.acquire())
                await asyncio.sleep(2)
                self.assertEqual(table.held, set(KEYS[:taken]))
                table.free()
                self.assertTrue(await task)
                self.assertEqual(table.held, set(KEYS[:8]))

    async def test_a_cancelled_call_holds_nothing(self) -> None:
        for delay in 0.05, 0.15, 0.2, 0.25, 0.35:
            with self.subTest(delay=delay):
                client, node = await self.connect()
                table = Table(node, KEYS[4])
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(client.lock_all(KEYS[:8]).acquire(), delay)
                self.assertEqual((table.held, table.waiting), (set(), []))

    async def test_a_call_that_is_cancelled_between_the_responses_holds_nothing(self) -> None:
        client, node = await self.connect()
        table = Table(node)
        table.scripted[KEYS[3]] = lambda request: asyncio.get_running_loop().call_later(0.5, request.reply, "T")
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(client.lock_all(KEYS[:8]).acquire(), 0.4)
        self.assertEqual((table.held, len(node.released)), (set(), 7))

    async def test_a_refused_key_fails_the_call(self) -> None:
        client, node = await self.connect()
        table = Table(node)
        table.scripted[KEYS[3]] = lambda request: request.refuse(7)
        with self.assertRaises(holdfast.ServerError):
            await client.lock_all(KEYS[:8]).acquire()
        self.assertEqual(table.held, set())

    async def test_the_wait_ends_while_later_keys_are_unanswered(self) -> None:
        client, node = await self.connect()
        table = Table(node)
        table.scripted[KEYS[3]] = lambda request: asyncio.get_running_loop().call_later(1.5, request.reply, "T")
        began = self.now
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock_all(KEYS[:8]).acquire(wait=0.5)
        self.assert_about(self.now - began, 1.7)  # when the last try has its response
        self.assertEqual(table.held, set())

    async def test_a_key_of_an_enclosing_block_is_refused(self) -> None:
        client, node = await self.connect()
        table = Table(node)
        async with client.lock(KEYS[3]):
            with self.assertRaisesRegex(RuntimeError, "not reentrant"):
                await client.lock_all(KEYS[:8]).acquire()
            self.assertEqual(table.held, {KEYS[3]})
