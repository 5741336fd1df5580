"""How long, and how often, nodes are asked while none of them serves."""

from __future__ import annotations

import asyncio
import time
import unittest
from collections.abc import Callable
from unittest import mock

import holdfast
from holdfast import _attempt, _connection, _core, _hold, _member, _roster, _search, _trip, _waiting
from nodes import PATIENCE
from scripted import ScriptedNode


class Search(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.passed = 0.0  # seconds by which the client's clock is ahead
        for module in (_attempt, _connection, _core, _hold, _member, _roster, _search, _trip, _waiting):
            patch = mock.patch.object(module, "now", lambda: time.monotonic() + self.passed)
            patch.start()
            self.addCleanup(patch.stop)
        self.node, other = ScriptedNode("n1", active=False), ScriptedNode("n2", active=False)
        self.client = holdfast.AsyncClient([await self.node.start(), await other.start()])
        self.addCleanup(other.kill)
        self.addCleanup(self.node.kill)
        self.addAsyncCleanup(self.client.close)

    async def until(self, is_so: Callable[[], bool]) -> None:
        async with asyncio.timeout(PATIENCE):
            while not is_so():
                await asyncio.sleep(0.001)

    async def test_a_place_in_line_ends_it(self) -> None:
        """Who waits in line is served. When the active then goes, the time to find the next begins anew."""
        lock = self.client.lock("jobs", wait=600)
        acquired = asyncio.create_task(lock.acquire())
        self.node.busy = True
        for _ in range(4):
            refused = self.node.refused
            await self.until(lambda: self.node.refused > refused or acquired.done())
            self.node.active = True
            await self.until(lambda: bool(self.node.waiting) or acquired.done())
            self.passed += 4
            self.node.hand_over()
        self.node.active, self.node.busy = True, False
        async with asyncio.timeout(PATIENCE):
            self.assertTrue(await acquired)
        await lock.release()

    async def lose(self, node: ScriptedNode) -> tuple[_roster.Roster, asyncio.Task[bool]]:
        """Kills the only node of a client that then asks for a lock."""
        address = await node.start()
        client = holdfast.AsyncClient(address, reconnect=0.1)
        self.addAsyncCleanup(client.close)
        # A request that finds one connection lost and the other not yet made has tried both.
        await self.until(lambda: [member.state for member in client.status().connections] == ["connected"] * 2)
        assert client._core is not None
        self.addCleanup(node.kill)
        node.go_down()
        await self.until(lambda: [member.state for member in client.status().connections] == ["disconnected"] * 2)
        return client._core.roster, asyncio.create_task(client.lock("jobs").acquire(wait=600))

    async def test_the_process_stands_still(self) -> None:
        """However late it is by the clock, nobody has looked for the next active meanwhile."""
        node = ScriptedNode("n1", active=True)
        roster, acquired = await self.lose(node)
        for passed in (0, 7):
            self.passed += passed
            enough = roster.failures + 5
            await self.until(lambda: roster.failures >= enough or acquired.done())
        node.down = False
        async with asyncio.timeout(PATIENCE):
            self.assertTrue(await acquired)

    async def test_the_process_is_always_late(self) -> None:
        """It gives up nevertheless."""
        roster, acquired = await self.lose(ScriptedNode("n1", active=True))
        for _ in range(_trip.MAX_EXCUSES + 4):
            enough = roster.failures + 5
            await self.until(lambda: roster.failures >= enough)
            self.passed += 7
        self.assertTrue(acquired.done())
        self.assertIsInstance(acquired.exception(), holdfast.NoActiveError)

    async def test_all_callers_share_it(self) -> None:
        acquired = [asyncio.create_task(self.client.lock(f"jobs/{i}").acquire()) for i in range(100)]
        began = time.monotonic()
        await self.until(lambda: self.node.refused >= 8)
        self.assertGreater(time.monotonic() - began, 0.5)  # with pauses up to 0.2 s
        self.node.active = True
        async with asyncio.timeout(PATIENCE):
            self.assertTrue(all(await asyncio.gather(*acquired)))

    async def test_it_ends(self) -> None:
        patient = asyncio.create_task(self.client.ready())
        await self.until(lambda: self.node.refused > 0)
        with mock.patch.object(_trip, "NO_ACTIVE_TIME", 0.3):
            async with asyncio.timeout(PATIENCE):
                with self.assertRaises(holdfast.NoActiveError):
                    await self.client.lock("jobs").acquire()
        patient.cancel()

    async def test_a_short_wait_shortens_it(self) -> None:
        acquired = asyncio.create_task(self.client.lock("jobs").acquire())
        with mock.patch.object(_trip, "FAILOVER_TIME", 0.3):
            async with asyncio.timeout(PATIENCE):
                with self.assertRaises(holdfast.NoActiveError):
                    await self.client.lock("jobs").acquire(wait=0)
        self.assertFalse(acquired.done())
        acquired.cancel()

    async def test_of_two_actives_the_first_is_kept(self) -> None:
        """While the cluster is split both sides may serve, and a lock is known only where it was taken."""
        first, other = ScriptedNode("n1", active=True), ScriptedNode("n2", active=True)
        addresses = [await first.start(), await other.start()]
        other.go_down()
        client = holdfast.AsyncClient(addresses, reconnect=0.1)
        self.addAsyncCleanup(client.close)
        self.addCleanup(first.kill)
        lock = client.lock("jobs")
        self.assertTrue(await lock.acquire())
        other.down = False
        self.addCleanup(other.kill)
        await self.until(lambda: [member.state for member in client.status().connections] == ["connected"] * 2)
        await lock.release()
        self.assertEqual((len(first.released), other.released), (1, []))


if __name__ == "__main__":
    unittest.main()
