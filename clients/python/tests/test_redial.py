"""When a client dials a node that is down."""

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any
from unittest import mock

import holdfast
from holdfast import _wire
from holdfast._connection import Connection
from holdfast._member import Member
from holdfast._trip import Trip
from simulated import LOSSY, Request, SimulatedNode, SimulatedTest
from test_reconnect import NetworkTest, Server

NEVER = 86_400  # a reconnect interval that finds no node


class Redial(SimulatedTest):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "disabled", True))

    async def stop(self, node: SimulatedNode, seconds: float) -> list[float]:
        """Refuses dials for so long. Returns the list of their times."""
        refused: list[float] = []
        back, connect = self.now + seconds, Member._connect

        async def dial(member: Member, connection: Connection) -> None:
            if self.now < back:
                refused.append(self.now)
                raise ConnectionRefusedError
            await connect(member, connection)

        self.enterContext(mock.patch.object(Member, "_connect", dial))
        node.cut_all()
        await asyncio.sleep(0.001)
        return refused

    async def assert_finds_node(self, node: SimulatedNode, op: str, start: Callable[[], Awaitable[object]]) -> None:
        await asyncio.sleep(2)
        await self.stop(node, 4.7)
        before = len(node.requests(op))
        await asyncio.gather(start(), asyncio.sleep(4.91))
        self.assertGreater(len(node.requests(op)), before)

    async def test_calls_find_a_node_that_is_back_in_time(self) -> None:
        calls: dict[str, tuple[str, Callable[[], Awaitable[object]]]] = {
            "release": ("R", lambda: lock.release()),
            "delayed release": ("E", lambda: lock.release_after(60)),
            "extension": ("E", lambda: lock.extend()),
            "release by token": ("R", lambda: client.release("other", 7)),
            "extension by token": ("E", lambda: client.extend("other", 7)),
        }
        addresses: list[Any] = [["127.0.0.1:1"], ["127.0.0.1:1", "127.0.0.1:2"]]
        for name, (op, call) in calls.items():
            for each in addresses:
                with self.subTest(name, addresses=each):
                    client, node = await self.connect(addresses=each, reconnect=NEVER)
                    lock = client.lock("jobs")
                    await lock.acquire()
                    await self.assert_finds_node(node, op, call)

    async def test_release_dials_every_address(self) -> None:
        client, node = await self.connect(addresses=["127.0.0.1:1", "127.0.0.1:2"], reconnect=NEVER)
        connect = Member._connect

        async def dial(member: Member, connection: Connection) -> None:
            if member.address == "127.0.0.1:1":
                raise ConnectionRefusedError
            await connect(member, connection)

        self.enterContext(mock.patch.object(Member, "_connect", dial))
        await self.assert_finds_node(node, "R", lambda: client.release("other", 7))

    async def test_automatic_extension_finds_it(self) -> None:
        client, node = await self.connect(reconnect=NEVER)
        await client.lock("jobs", lease=9, auto_extend=True).acquire()
        await self.assert_finds_node(node, "E", lambda: asyncio.sleep(0))

    async def test_cleanup_of_a_cancelled_acquire_finds_it(self) -> None:
        client, node = await self.connect(reconnect=NEVER)
        node.intercept("A")
        waiting = asyncio.create_task(client.lock("jobs").acquire())

        async def cancel() -> None:
            waiting.cancel()

        await self.assert_finds_node(node, "A", cancel)

    async def test_releases_share_their_dials_which_end_with_them(self) -> None:
        client, node = await self.connect(reconnect=NEVER)
        locks = [client.lock(f"jobs/{i}") for i in range(40)]
        for lock in locks:
            node.token += 1
            await lock.acquire()
        refused = await self.stop(node, 60)
        await asyncio.gather(*(lock.release() for lock in locks), asyncio.sleep(60), return_exceptions=True)
        self.assertIn(len(refused), range(25, 30))

    async def test_failed_dials_wake_no_call_that_only_waits(self) -> None:
        client, node = await self.connect(addresses=["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"], patient=True)
        released, extended = client.lock("released"), client.lock("extended")
        for lock in released, extended:
            node.token += 1
            await lock.acquire()
        refused = await self.stop(node, 60)
        with mock.patch.object(Trip, "_look", autospec=True, side_effect=Trip._look) as look:
            calls = released.release(), extended.extend(), client.lock("a").acquire(), client.lock("b").acquire(wait=60)
            tasks = [asyncio.create_task(call) for call in calls]
            await asyncio.sleep(4.5)
        wakeups = Counter(call.args[0] for call in look.call_args_list)
        self.assertGreater(len(refused), 60)
        self.assertEqual(sorted(wakeups.values()), [1, 1, 1, 5])  # the limited wait checks for a stall once a second
        await client.close()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def test_a_refusal_ends_a_waiting_release_at_once(self) -> None:
        client, node = await self.connect(addresses=["127.0.0.1:1", "127.0.0.1:2"])
        lock = client.lock("jobs")
        await lock.acquire()
        await self.stop(node, 1)
        node.intercept("H", lambda request: request.refuse(_wire.UNAUTHENTICATED), times=100)
        began = self.now
        with self.assertRaises(holdfast.UnauthorizedError):
            await lock.release()
        self.assertLess(self.now - began, 1.25)

    async def test_waiting_acquires_and_replays_keep_the_reconnect_interval(self) -> None:
        client, node = await self.connect(features=LOSSY, patient=True)
        async with client.lock("replayed"):
            pass
        await client.lock("held", lease=3600, auto_extend=True).acquire()
        refused = await self.stop(node, 24)
        await client.lock("jobs").acquire()
        self.assertLessEqual(len(refused), 2 * 11)


class HangingDial(NetworkTest):
    """A proxy accepts connections, and leaves their hellos unanswered."""

    async def hold(self, address: str = "10.0.0.1") -> None:
        self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "disabled", True))
        self.server = self.servers["10.0.0.1"] = Server("n1", "a", "ours")
        self.client = self.start(address, reconnect=NEVER, patient=True)
        self.lock = self.client.lock("jobs", lease=600)
        await self.lock.acquire()
        await asyncio.sleep(2)

    async def cut(self, on_hello: Callable[[Request], object], times: int = 1000) -> None:
        self.server.intercept("H", on_hello, times)
        self.server.cut_all()
        self.server.dials, self.began = 0, self.now
        await asyncio.sleep(0.001)

    def answer_after(self, seconds: float) -> Callable[[Request], object]:
        return lambda request: asyncio.get_running_loop().call_later(seconds, self.server.answer, request)

    async def open_links(self) -> int:
        await asyncio.sleep(0.001)
        return sum(not link._transport.is_closing() for link in self.server.links)

    async def test_a_later_attempt_wins_and_the_others_are_closed(self) -> None:
        for address in "10.0.0.1", "n1.test":
            with self.subTest(address):
                await self.hold(address)
                await self.cut(lambda _: None, times=3)
                await self.lock.release()
                self.assert_about(self.now - self.began, 3)
                self.assertEqual(await self.open_links(), 1)
                await self.client.close()

    async def test_a_slow_handshake_still_connects(self) -> None:
        await self.hold()
        await self.cut(self.answer_after(4.8))
        await self.lock.release()
        self.assert_about(self.now - self.began, 4.8)
        self.assertEqual((self.server.dials, await self.open_links()), (5, 1))

    async def test_a_later_refusal_does_not_end_an_older_attempt(self) -> None:
        await self.hold()
        actions = iter([self.answer_after(3.5)])
        await self.cut(lambda request: next(actions, lambda request: request.link.cut())(request))
        await self.lock.release()
        self.assertEqual((self.server.dials, self.client._start().roster.failures), (4, 0))

    async def test_attempts_that_succeed_together_leave_one_connection(self) -> None:
        await self.hold()
        hellos: list[Request] = []
        await self.cut(hellos.append)
        asyncio.get_running_loop().call_later(2.5, lambda: [self.server.answer(hello) for hello in hellos])
        await self.lock.release()
        self.assertEqual((len(hellos), await self.open_links()), (3, 1))

    async def test_the_attempts_are_bounded_and_end_with_the_client(self) -> None:
        await self.hold()
        await self.cut(lambda _: None)
        extension = asyncio.create_task(self.lock.extend())
        counts = []
        for _ in range(60):
            await asyncio.sleep(0.5)
            counts.append(await self.open_links())
        self.assertIn(max(counts), (5, 6))
        await self.client.close()
        await asyncio.gather(extension, return_exceptions=True)
        self.assertEqual(await self.open_links(), 0)

    async def test_a_waiting_acquire_adds_no_attempts(self) -> None:
        await self.hold()
        await self.cut(lambda _: None)
        self.client._start().roster.members[0].kick()
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(self.client.lock("other").acquire(), 4.5)
        self.assertEqual(self.server.dials, 1)

    async def test_a_later_attempt_refuses_a_redirect_to_another_cluster(self) -> None:
        self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "disabled", True))
        foreign = Server("n2", "b", "theirs")
        foreign.intercept("H", lambda _: None, 1)
        self.servers = {"10.0.0.1": Server("n1", "a", "ours", "10.0.0.2:7620"), "10.0.0.2": foreign}
        with self.assertRaises(holdfast.HoldfastError):
            await self.start("10.0.0.1", reconnect=NEVER).release("jobs", 7)
        self.assertGreater(foreign.dials, 1)
        self.assertEqual(foreign.requests("ARE"), [])
