"""Releases and turns that were answered by an active which is then lost: the next one may not have heard of them."""

from __future__ import annotations

import asyncio
import secrets
import time
import unittest
from types import ModuleType
from unittest import mock

import holdfast
from holdfast import _connection, _core
from nodes import PATIENCE
from scripted import ScriptedNode


class LostReleases(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.patch(_connection, "REMEMBER_FOR", PATIENCE)  # more than a second passes between two answers on a slow machine
        self.first, self.second = ScriptedNode("n1", active=True), ScriptedNode("n2", active=False)
        self.client = holdfast.AsyncClient([await self.first.start(), await self.second.start()])
        self.addCleanup(self.second.kill)
        self.addCleanup(self.first.kill)
        self.addAsyncCleanup(self.client.close)
        async with asyncio.timeout(PATIENCE):
            while any(connection.state == "disconnected" for connection in self.client.status().connections):
                await asyncio.sleep(0.01)

    def patch(self, module: ModuleType, name: str, value: float) -> None:
        patch = mock.patch.object(module, name, value)
        patch.start()
        self.addCleanup(patch.stop)

    async def take_over(self) -> None:
        self.first.kill()
        await asyncio.sleep(0.1)
        self.second.active = True

    async def told(self, number: int, node: ScriptedNode, turns: int = 0) -> None:
        async with asyncio.timeout(PATIENCE):
            while len(node.released) < number or len(node.withdrawn) < turns:
                await asyncio.sleep(0.01)

    async def test_they_are_repeated(self) -> None:
        self.patch(_core, "REPEATED_TOGETHER", 8)
        locks = [self.client.lock(f"jobs/{i}", shared=i % 2 == 0) for i in range(20)]
        await asyncio.gather(*(lock.acquire() for lock in locks))
        await asyncio.gather(*(lock.release() for lock in locks))
        await self.take_over()
        await self.told(20, self.second, turns=20)
        self.assertEqual(sorted(self.second.released), sorted(self.first.released))
        self.assertEqual(sorted(self.second.withdrawn), sorted(self.first.granted))

    async def test_that_of_a_key_held_anew_waits(self) -> None:
        for key in "jobs", "other":
            async with self.client.lock(key):
                pass
        async with self.client.lock("jobs"):
            await self.take_over()
            await self.told(1, self.second, turns=1)
            async with self.client.lock("fresh"):
                pass
            self.assertEqual([key for key, _ in self.second.released], [b"other", b"fresh"])
            self.assertEqual([key for key, _ in self.second.withdrawn], [b"other"])
        await self.told(4, self.second, turns=3)
        self.assertIn(self.first.released[0], self.second.released[2:])
        self.assertEqual(sorted(self.second.withdrawn), sorted(self.first.granted))

    async def test_that_of_a_lock_which_came_with_the_end_of_its_connection_waits(self) -> None:
        self.first.raves = True
        async with self.client.lock("jobs"):
            async with self.client.lock("fresh"):
                pass
            await asyncio.sleep(0.05)
            self.assertEqual(self.first.withdrawn, [])
        await self.told(1, self.first, turns=1)
        self.assertEqual(self.first.withdrawn, self.first.granted[:1])

    async def test_a_lock_that_is_being_released_is_left_to_that(self) -> None:
        """Else its holder would be told that he had not held it."""
        self.first.raves = self.first.lingers = True
        async with self.client.lock("jobs"):
            pass
        await self.told(1, self.first, turns=1)
        self.assertEqual(self.first.withdrawn, self.first.granted)
        self.assertEqual(self.first.released, [(b"jobs", 1)])

    async def test_only_they_are(self) -> None:
        """Not a ticket from before a switchover, nor a lock with a ticket of the user's: somebody may have taken that up again. Who would
        not wait has no turn."""
        async with self.client.lock("handed over"):
            pass
        self.first.hand_over()
        self.first.active = True
        async with self.client.lock("named", ticket=secrets.token_bytes(16)):
            pass
        async with self.client.lock("last", wait=0):
            pass
        async with self.client.lock("last"):
            pass
        self.assertEqual([key for key, _ in self.first.released], [b"handed over", b"named", b"last", b"last"])
        await self.take_over()
        await self.told(3, self.second, turns=1)
        async with self.client.lock("fresh"):
            pass
        self.assertEqual(sorted(key for key, _ in self.second.released), [b"fresh", b"handed over", b"last", b"last"])
        self.assertEqual(self.second.withdrawn, self.first.granted[-1:])

    async def test_a_process_that_stood_still_does_not_blame_the_node(self) -> None:
        client = holdfast.AsyncClient(self.client.status().connections[0].address, release_retry=0.3)
        self.addAsyncCleanup(client.close)
        lock = client.lock("jobs")
        await lock.acquire()
        released = asyncio.create_task(lock.release())
        await asyncio.sleep(0)
        time.sleep(0.7)  # the event loop is kept from everything: the release leaves after its time
        await released
        self.assertIn(b"jobs", [key for key, _ in self.first.released])

    async def test_a_client_that_closes_stops(self) -> None:
        self.patch(_core, "CLOSE_TIME", PATIENCE)  # for what must not stay behind
        async with self.client.lock("jobs"):
            pass
        self.first.kill()
        await asyncio.sleep(0.1)
        async with asyncio.timeout(PATIENCE / 2):
            await self.client.close()


if __name__ == "__main__":
    unittest.main()
