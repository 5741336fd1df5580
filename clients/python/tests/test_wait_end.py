"""An acquire fails without a cause only if a node has said that the key is taken."""

import asyncio
from functools import partial

import holdfast
from simulated import Request, WatchedTest
from test_unanswered import ACTIONS


class WaitEnd(WatchedTest):
    def block_loop(self) -> None:
        self.now += 1.5

    def respond_and_stall(self, action: str, request: Request) -> None:
        ACTIONS[action](request)
        if action == "dropped":  # during the pause before the retry
            asyncio.get_running_loop().call_later(0.001, self.block_loop)
        else:
            self.block_loop()

    async def failure(self) -> holdfast.NotAcquiredError:
        with self.assertRaises(holdfast.NotAcquiredError) as caught:
            async with self.lock:
                pass
        return caught.exception

    async def test_a_retry_that_starts_after_the_wait_names_the_outage(self) -> None:
        for action in "dropped", "redirected", "in doubt", "pending":
            with self.subTest(action):
                node = await self.watch(wait=1)
                node.intercept("A", partial(self.respond_and_stall, action))
                self.assertIsInstance((await self.failure()).__cause__, holdfast.NoActiveError)

    async def test_a_late_grant_names_its_loss(self) -> None:
        node = await self.watch(wait=0, lease=1)
        node.intercept("A", partial(self.respond_and_stall, "granted"))
        self.assertIsInstance((await self.failure()).__cause__, holdfast.LockLostError)

    async def test_a_wait_below_the_resolution_of_the_clock_still_asks(self) -> None:
        await self.watch(wait=1e-20)
        self.assertTrue(await self.lock.acquire())
