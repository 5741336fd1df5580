"""When a lease begins and ends, and how the holder is told."""

import asyncio
import struct
from typing import Any
from unittest import mock

import holdfast
from holdfast._errors import DENIED, EXPIRED, HELD_TOO_LONG, LOST_REASONS
from simulated import Request, WatchedTest


class Start(WatchedTest):
    async def test_counts_from_the_acquire_or_the_last_answered_ping(self) -> None:
        for wait in 0.7, 20.45:  # the last ping is at 19.75 s
            with self.subTest(wait=wait):
                node = await self.watch(lease=10)
                node.delay("A", wait)
                await self.lock.acquire()
                self.assert_about(self.lock.remaining, 9.3)

    async def test_repeated_acquire_gets_what_is_left(self) -> None:
        def answer(request: Request) -> None:
            if request.flags:
                request.reply("A", struct.pack(">QI", 1, 4000))
            else:
                request.link.cut()

        node = await self.watch(lease=10)
        node.intercept("A", answer, times=2)
        await self.lock.acquire()
        self.assert_about(self.lock.remaining, 4)

    async def test_grant_that_arrives_after_its_lease_is_released(self) -> None:
        node = await self.watch(lease=0.5)
        node.hook = lambda request: request.op in "AP"
        loop = asyncio.get_running_loop()
        loop.call_later(0.6, lambda: node.answer(node.requests("A")[0]))
        with self.assertRaises(holdfast.NotAcquiredError):
            await self.lock.acquire()
        await asyncio.sleep(0.01)
        self.assertEqual((node.released, self.client.status().held, self.reported), ([1], 0, []))

    async def test_longest_hold_limits_the_grant_and_a_manual_extension(self) -> None:
        await self.hold(auto_extend=True, max_hold=5)
        self.assert_about(self.lock.remaining, 5)
        await self.lock.extend(60)
        self.assert_about(self.lock.remaining, 5)

    async def test_there_is_no_default_maximum_hold(self) -> None:
        for options in {}, {"max_hold": 40 * 86_400}:
            with self.subTest(options):
                await self.hold(lease=30 * 86_400, auto_extend=True, **options)
                self.assert_about(self.lock.remaining, 30 * 86_400)


class End(WatchedTest):
    async def test_expiry_is_reported_once_on_time_and_without_a_request(self) -> None:
        node = await self.hold(lease=2)
        await asyncio.sleep(1.99)
        self.assertEqual((self.lock.held, self.client.status().held), (True, 1))
        await asyncio.sleep(10)
        self.assert_lost(EXPIRED, 2)
        self.assertEqual((self.lock.remaining, self.client.status().held, node.requests("ER")), (0, 0, []))
        self.assertEqual(self.reported, ["granted", "lost"])

    async def test_held_and_release_read_the_clock(self) -> None:
        cases: list[tuple[str, dict[str, Any]]] = [(EXPIRED, {"lease": 2}), (HELD_TOO_LONG, {"auto_extend": True, "max_hold": 2})]
        for reason, options in cases:
            with self.subTest(reason):
                node = await self.hold(**options)
                self.now += 2
                self.assertFalse(self.lock.held)
                for _ in range(2):
                    await self.assert_raises_lost(self.lock.release(), reason)
                await asyncio.sleep(10)
                self.assert_lost(reason, 2)
                self.assertEqual(node.released, [1], "the key is freed early, once")

    async def test_a_lock_that_has_ended_does_not_expire(self) -> None:
        node = await self.hold(auto_extend=True, max_hold=2)
        await self.lock.release()
        await asyncio.sleep(10)
        with self.assertRaises(holdfast.NotHeldError) as caught:
            await self.lock.release()
        await asyncio.sleep(1)
        self.assertIs(type(caught.exception), holdfast.NotHeldError)
        self.assertEqual((node.released, self.reported), ([1], ["granted", "released"]))

    async def test_push_ends_its_own_lock(self) -> None:
        for letter, reason in {**LOST_REASONS, "?": DENIED}.items():
            with self.subTest(letter):
                node = await self.hold()
                for token in 2, 1:
                    node.links[0].push_loss(token, letter)
                    await asyncio.sleep(0.1)
                self.assert_lost(reason, 0.1)
                await self.assert_raises_lost(self.lock.release(), reason)
                await asyncio.sleep(60)
                self.assert_lost(reason, 0.1)
                self.assertEqual(node.released, [1] if reason == EXPIRED else [])

    async def test_pushed_expiry_with_a_maximum_hold(self) -> None:
        for blocked, reason in (0, EXPIRED), (3, HELD_TOO_LONG):
            with self.subTest(reason):
                node = await self.hold(auto_extend=True, max_hold=2)
                node.links[0].push_loss(1, "X")
                self.now += blocked
                await asyncio.sleep(0.01)
                self.assert_lost(reason, blocked)

    async def test_pushes_that_arrive_with_the_grant_end_the_lock_once(self) -> None:
        def grant_and_revoke(request: Request) -> None:
            request.grant(1)
            request.link.push_loss(1, "F")
            request.link.push_loss(1, "S")

        node = await self.watch()
        node.intercept("A", grant_and_revoke)
        await self.lock.acquire()
        await asyncio.sleep(0.01)
        self.assert_lost(LOST_REASONS["F"], 0)

    async def test_expired_lock_is_not_released_while_the_client_closes(self) -> None:
        node = await self.hold(lease=1)
        await asyncio.sleep(2)
        await self.client.close()
        await self.assert_raises_lost(self.lock.release(), EXPIRED)
        await asyncio.sleep(10)
        self.assertEqual((node.released, [event for _, event in self.events if event.kind == "abandoned"]), ([], []))

    async def test_no_lock_is_held_when_close_reports_the_first_loss(self) -> None:
        """The client for threads starts its callbacks from `_lost`."""
        client, _ = await self.connect()
        locks = [client.lock(key) for key in "ab"]
        for lock in locks:
            await lock.acquire()
        seen: list[bool] = []
        with mock.patch.object(holdfast.AsyncLock, "_lost", lambda *_: seen.extend(lock.held for lock in locks)):
            await client.close()
        self.assertEqual(seen, [False] * 4)


class Groups(WatchedTest):
    async def test_keys_are_extended_during_the_wait_and_afterwards_only_on_request(self) -> None:
        for auto_extend in False, True:
            with self.subTest(auto_extend=auto_extend):
                node = await self.watch()
                node.hook = lambda request: request.op == "A" and request.key == b"b"
                asyncio.get_running_loop().call_later(4.5, lambda: node.requests("A")[1].grant(2))
                lock = self.client.lock_all(["a", "b"], lease=3, auto_extend=auto_extend)
                await lock.acquire()
                self.assert_times(node.requests("E"), self.start, [1, 2, 3, 4])
                self.assert_about(await self.held_for(lock, limit=10), 10 if auto_extend else 2.5)

    async def test_failed_acquire_releases_the_keys_that_it_still_holds(self) -> None:
        def number(request: Request) -> bool:
            node.token = b" abc".find(request.key)
            return request.op == "A" and node.token == 3

        node = await self.watch()
        node.hook = number
        acquiring = asyncio.create_task(self.client.lock_all(["a", "b", "c"]).acquire())
        await asyncio.sleep(0.01)
        node.links[0].push_loss(1, "F")
        await asyncio.sleep(0.01)
        node.requests("A")[2].reply("T")  # to the try
        await asyncio.sleep(0.01)
        node.requests("A")[3].reply("C")
        with self.assertRaises(holdfast.NotAcquiredError):
            await acquiring
        self.assertEqual((node.released, self.client.status().held), ([2], 0))
        endings = [(event.key, event.kind) for _, event in self.events if event.kind in ("lost", "released")]
        self.assertEqual(endings, [("a", "lost"), ("b", "released")])
