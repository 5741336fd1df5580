"""A release after a delay: nothing that the client does later may cut the delay short."""

import asyncio
from datetime import timedelta

import holdfast
from simulated import SimulatedNode, WatchedTest

FINAL = 8


def delays(node: SimulatedNode) -> list[int]:
    return [request.lease_ms for request in node.requests("E") if request.options == FINAL]


class ReleaseAfter(WatchedTest):
    async def test_it_is_the_last_request_of_a_block(self) -> None:
        node = await self.watch(lease=3, auto_extend=True)
        async with self.lock:
            await self.lock.release_after(timedelta(minutes=1))
            self.assertFalse(self.lock.held)
        await asyncio.sleep(100)
        self.assertEqual((delays(node), len(node.requests("ER")), self.reported), ([60_000], 1, ["granted", "released"]))
        self.assertEqual(self.client._start().releasing, set())

    async def test_no_delay_is_a_release(self) -> None:
        for delay in 0, -1:
            node = await self.hold()
            await self.lock.release_after(delay)
            self.assertEqual((delays(node), node.released), ([], [1]))

    async def test_a_bad_delay_loses_nothing(self) -> None:
        node = await self.hold()
        for delay in float("nan"), float("inf"), "5", None:
            with self.assertRaises((ValueError, TypeError)):
                await self.lock.release_after(delay)  # type: ignore[arg-type]
        self.assertTrue(self.lock.held)
        node.intercept("E", lambda request: request.refuse(4))
        with self.assertRaises(holdfast.ServerError):
            await self.lock.release_after(1_000_000)
        await self.lock.release()
        self.assertEqual(node.released, [1])

    async def test_a_replay_spares_the_grant(self) -> None:
        node = await self.hold(features=1)
        await self.lock.release_after(60)
        node.cut_all()
        await asyncio.sleep(40)
        self.assertEqual((len(node.requests("A")), node.released), (2, []))

    async def test_a_cancelled_call_keeps_its_delay(self) -> None:
        node = await self.hold()
        node.intercept("E")
        await self.give_up(self.lock.release_after(60))
        await asyncio.sleep(10)
        self.assertEqual((delays(node), node.released), ([60_000, 60_000], []))

    async def test_a_call_that_is_cancelled_before_its_requests_keeps_its_delay(self) -> None:
        node = await self.watch()
        async with self.client.lock_all(["a", "b"]) as lock:
            call = asyncio.create_task(lock.release_after(60))
            await asyncio.sleep(0)
            call.cancel()
            await asyncio.sleep(1)
        self.assertEqual((delays(node), node.released), ([60_000, 60_000], []))

    async def test_close_keeps_the_delay(self) -> None:
        node = await self.hold()
        node.intercept("E")
        call = asyncio.create_task(self.lock.release_after(60))
        await asyncio.sleep(0.1)
        await self.client.close()
        with self.assertRaises(holdfast.ClosedError):
            await call
        self.assertEqual((delays(node), node.released), ([60_000, 60_000], []))

    async def test_a_block_repeats_a_failed_call(self) -> None:
        node = await self.watch()
        async with self.lock:
            node.intercept("E", times=100)
            with self.assertRaises(holdfast.NoActiveError):
                await self.lock.release_after(60)
            node.intercept("E", times=0)
        await asyncio.sleep(1)
        self.assertEqual((node.released, self.reported), ([], ["granted", "released"]))

    async def test_an_unanswered_request_breaks_the_promise(self) -> None:
        node = await self.hold()
        node.intercept("E")
        await self.give_up(self.lock.extend(5))
        with self.assertRaisesRegex(holdfast.NoActiveError, "sooner"):
            await self.lock.release_after(60)
        self.assertEqual(delays(node), [60_000])

        node = await self.hold()
        node.intercept("R", times=100)
        with self.assertRaises(holdfast.NoActiveError):
            await self.lock.release()
        with self.assertRaisesRegex(holdfast.NoActiveError, "sooner"):
            await self.lock.release_after(60)

    async def test_not_held_is_a_loss_until_the_delay_has_passed(self) -> None:
        async def release_after(delay: float) -> None:
            node = await self.hold()
            node.intercept("E", lambda _: node.intercept("E", lambda request: request.reply("N")))
            await self.lock.release_after(delay)

        await release_after(0.5)
        with self.assertRaises(holdfast.LockLostError):
            await release_after(60)

    async def test_several_keys(self) -> None:
        node = await self.watch()
        async with self.client.lock_all(["a", "b"]) as lock:
            await lock.release_after(2)
        self.assertEqual((delays(node), node.released), ([2000, 2000], []))
