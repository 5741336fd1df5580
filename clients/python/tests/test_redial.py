"""When a client dials a node that is down."""

from __future__ import annotations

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
from simulated import SimulatedNode, SimulatedTest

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
        client, node = await self.connect(features=1, patient=True)
        async with client.lock("replayed"):
            pass
        await client.lock("held", lease=3600, auto_extend=True).acquire()
        refused = await self.stop(node, 24)
        await client.lock("jobs").acquire()
        self.assertLessEqual(len(refused), 2 * 11)
