"""How a maximum hold ends, and when a loss is logged."""

import asyncio
from collections.abc import Callable
from typing import Any

import holdfast
from simulated import LOSSY, SimulatedTest


class MaxHold(SimulatedTest):
    async def test_the_key_is_released_when_the_work_returns(self) -> None:
        cases: list[dict[str, Any]] = [{}, {"bound": True}]
        for options in cases:
            with self.subTest(options):
                client, node = await self.connect()
                with self.assertRaisesRegex(holdfast.LockLostError, "longest hold"):
                    async with client.lock("jobs", max_hold=15, cancel_on_loss=False, **options) as lock:
                        self.assert_about(await self.held_for(lock), 15)
                        await asyncio.sleep(20)
                        self.assertEqual(([request.lease_ms for request in node.requests("E")], node.released), ([0], []))
                await asyncio.sleep(0.01)
                self.assertEqual(node.released, [1])

    async def test_an_outage_ends_the_lock_before_a_later_maximum_hold(self) -> None:
        for max_hold, seconds, reason in ((24, 24, "longest hold"), (28, 25, "lease")):
            with self.subTest(max_hold):
                client, node = await self.connect()
                node.intercept("E", times=-1)
                lock = client.lock("jobs", max_hold=max_hold)
                await lock.acquire()
                self.assert_about(await self.held_for(lock), seconds)
                with self.assertRaisesRegex(holdfast.LockLostError, reason):
                    await lock.release()

    async def test_a_replay_does_not_free_the_key_while_the_work_stops(self) -> None:
        client, node = await self.connect(LOSSY)
        await client.lock("jobs", max_hold=2).acquire()
        node.cut_all()
        await asyncio.sleep(29)
        self.assertEqual(node.released, [])

    async def test_a_loss_in_a_block_is_logged_once_when_it_happens(self) -> None:
        callbacks: list[Callable[[holdfast.AsyncLock], None] | None] = [None, lambda _: None]
        for on_lost in callbacks:
            client, _ = await self.connect()
            with self.subTest(on_lost), self.assertLogs("holdfast", "WARNING") as logs, self.assertRaises(SystemExit):
                async with client.lock("jobs", max_hold=1, cancel_on_loss=False, on_lost=on_lost):
                    await asyncio.sleep(2)
                    in_the_block = list(logs.output)
                    raise SystemExit
            self.assertEqual((len(in_the_block), logs.output), (1, in_the_block))
