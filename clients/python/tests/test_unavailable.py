"""An acquire that a node refuses for now."""

import asyncio

import holdfast
from simulated import Request, WatchedTest


class Unavailable(WatchedTest):
    async def test_a_pause_that_outlasts_the_wait_keeps_the_refusal(self) -> None:
        def block_loop() -> None:
            self.now += 2

        def refuse(request: Request) -> None:
            request.refuse(6)
            asyncio.get_running_loop().call_later(0.001, block_loop)

        node = await self.watch(wait=1)
        node.intercept("A", refuse)
        with self.assertRaises(holdfast.ServerError) as caught:
            await self.lock.acquire()
        self.assertEqual(caught.exception.code, 6)
