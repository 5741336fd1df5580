"""When a client pings while an acquire waits."""

import asyncio

from simulated import WatchedTest


class Pings(WatchedTest):
    async def test_only_the_first_ping_of_a_wait_is_early(self) -> None:
        node = await self.watch()
        node.intercept("A")
        waiting = asyncio.create_task(self.lock.acquire())
        await asyncio.sleep(3)
        self.assert_times(node.requests("P"), self.start, [0.75, 1.75, 2.75])
        node.requests("A")[0].grant(1)
        self.assertTrue(await waiting)
