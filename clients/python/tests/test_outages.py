"""Which waits outlast an outage, what they log, and what a failover costs."""

import asyncio
import logging
from typing import Any
from unittest import mock

import holdfast
from holdfast._hold import Hold
from simulated import NOWHERE, Link, Request
from test_reconnect import NetworkTest, Server

ADDRESS = "10.0.0.1"
UNAUTHENTICATED, UNAVAILABLE = 2, 6


class Outages(NetworkTest):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.node = self.servers[ADDRESS] = Server("n1", "a", "ours")
        self.warned = self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "warning"))

    @property
    def warnings(self) -> list[str]:
        messages = [call.args[0] % call.args[1:] for call in self.warned.call_args_list]
        return [message for message in messages if message.endswith("still trying")]

    async def queue(self, *locks: holdfast.AsyncLock) -> list[asyncio.Task[bool]]:
        self.node.intercept("A", times=-1)
        waits = [asyncio.create_task(lock.acquire()) for lock in locks]
        await asyncio.sleep(2)
        return waits

    async def stop(self, seconds: float) -> None:
        self.refusing = {ADDRESS}
        self.node.cut_all()
        await asyncio.sleep(seconds)
        self.refusing = set()

    async def test_waiters_go_on_and_each_long_outage_is_logged_once(self) -> None:
        client = self.start(ADDRESS)
        waits = await self.queue(client.lock("a"), client.lock("b"), client.lock_all(["c", "d"]))
        for seconds, wanted in ((1, 0), (60, 1), (60, 2)):
            await self.stop(seconds)
            await asyncio.sleep(10)
            self.assertEqual(len(self.warnings), wanted)
        self.assertRegex(self.warnings[0], "no active node: 10.0.0.1:7620: ")
        self.node.intercept("A", times=0)
        self.node.cut_all()
        self.assertEqual(await asyncio.gather(*waits), [True] * 3)

    async def test_acquire_does_not_report_an_outage_as_a_busy_key(self) -> None:
        (wait,) = await self.queue(self.start(ADDRESS).lock("jobs", wait=30))
        await self.stop(60)
        with self.assertRaises(holdfast.NoActiveError):
            await wait

    async def test_a_limited_wait_ends_at_its_limit_and_names_the_outage(self) -> None:
        client = self.start(ADDRESS)
        self.node.intercept("A", times=-1)
        began = self.now
        attempt = asyncio.create_task(client.try_with_lock("jobs", mock.AsyncMock(), wait=30))
        await asyncio.sleep(2)
        self.refusing = {ADDRESS}
        self.node.cut_all()
        result = await attempt
        self.assert_about(self.now - began, 30)
        self.assertEqual((result.outcome, len(self.warnings)), ("unavailable", 1))
        with self.assertRaisesRegex(holdfast.NotAcquiredError, "within 30.* s: no active node: 10.0.0.1:7620: ") as caught:
            result.get()
        self.assertIsInstance(caught.exception.__cause__, holdfast.NoActiveError)

    async def test_a_group_waits_until_its_limit_if_the_outage_begins_between_two_keys(self) -> None:
        def grant_and_step_down(request: Request) -> None:
            request.grant(1)
            self.node.redirect = ""
            request.link.write("M\0", 0, b"", NOWHERE)

        self.node.intercept("A", grant_and_step_down)
        began = self.now
        with self.assertRaisesRegex(holdfast.NotAcquiredError, "no active node: 10.0.0.1:7620: a standby"):
            async with self.start(ADDRESS).lock_all(["a", "b"], wait=20):
                self.fail("it has run")
        self.assert_about(self.now - began, 20)

    async def test_a_wait_that_begins_in_a_known_outage_gets_its_length_up_to_10_seconds(self) -> None:
        client = self.start(ADDRESS)
        await client.ready()
        await self.stop(6)
        self.refusing = {ADDRESS}
        for wait, wanted in (2, 2), (600, 10):
            began = self.now
            with self.assertRaises(holdfast.NoActiveError):
                await client.lock("jobs").acquire(wait=wait)
            self.assert_about(self.now - began, wanted)

    async def test_a_try_in_a_known_outage_allows_for_a_slow_lookup(self) -> None:
        self.lookup_time = 5
        client = self.start("n1.test", reconnect=1000)
        await client.ready()
        await self.stop(20)
        began = self.now
        self.assertTrue(await client.lock("jobs").acquire(wait=0))
        self.assert_about(self.now - began, 5)

    async def test_a_try_in_a_known_outage_finds_a_node_that_is_not_listed(self) -> None:
        client = self.start(ADDRESS)
        await client.ready()
        self.node.report("ours", "n1=10.0.0.1:7620#a n2=10.0.0.2:7620#b")
        await asyncio.sleep(1)
        await self.stop(20)
        self.refusing = {ADDRESS}
        other = self.servers["10.0.0.2"] = Server("n2", "b", "ours")
        other.delay("H", 0.3)
        began = self.now
        self.assertTrue(await client.lock("jobs").acquire(wait=0))
        self.assert_about(self.now - began, 0.3)

    async def test_a_grant_ends_the_outage_so_that_the_next_is_logged(self) -> None:
        client = self.start(ADDRESS, patient=True)
        for wanted in (1, 2):
            outage = asyncio.create_task(self.stop(30))
            await asyncio.sleep(1)
            async with client.lock("jobs"):
                self.assertEqual(len(self.warnings), wanted)
            await outage

    async def test_a_redirected_waiter_goes_on(self) -> None:
        (wait,) = await self.queue(self.start(ADDRESS).lock("jobs"))
        self.node.intercept("A", times=0)
        self.node.redirect = ""
        self.node.answer(self.node.requests("A")[0])
        await asyncio.sleep(60)
        self.assertEqual(self.warnings, ["no active node: 10.0.0.1:7620: a standby; still trying"])
        self.node.redirect = None
        self.assertTrue(await wait)

    async def test_a_crash_loop_neither_ends_a_wait_nor_spins(self) -> None:
        self.node.intercept("A", lambda request: request.link.cut(), times=20)
        began = self.now
        self.assertTrue(await self.start(ADDRESS).lock("jobs").acquire())
        self.assertGreater(self.now - began, 2)
        self.assertEqual(len(self.warnings), 1)

    async def test_a_group_goes_on_after_its_first_grant(self) -> None:
        self.node.hook = lambda request: request.key == b"b" and not request.refuse(UNAVAILABLE)
        wait = asyncio.create_task(self.start(ADDRESS).lock_all(["a", "b"]).acquire())
        await asyncio.sleep(60)
        self.assertEqual(len(self.warnings), 1)  # although the extensions of "a" are served
        self.node.intercept("A", times=0)
        self.assertTrue(await wait)

    async def test_an_acquire_that_was_never_sent_fails_unless_it_is_patient(self) -> None:
        self.node.redirect = ""
        with self.assertRaises(holdfast.NoActiveError):
            await self.start(ADDRESS).lock("jobs").acquire()
        self.assertEqual(self.warnings, [])
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(self.start(ADDRESS).lead("jobs", mock.AsyncMock()), 11)
        self.assertEqual(len(self.warnings), 1)

    async def test_closing_and_a_refusal_end_the_wait(self) -> None:
        clients = self.start(ADDRESS), self.start(ADDRESS)
        closed, refused = await self.queue(*(client.lock("jobs") for client in clients))
        await self.stop(30)
        self.node.intercept("H", lambda request: request.refuse(UNAUTHENTICATED), times=-1)
        await clients[0].close()
        await asyncio.sleep(10)
        self.assertIsInstance(closed.exception(), holdfast.ClosedError)
        self.assertIsInstance(refused.exception(), holdfast.UnauthorizedError)

    async def test_redirects_visit_each_lock_once(self) -> None:
        client, count = self.start(ADDRESS), 50
        options: dict[str, Any] = {"lease": 600, "on_contended": lambda _: None}
        for self.node.token in range(1, count + 1):
            self.assertTrue(await client.lock(f"held/{self.node.token}", **options).acquire())
        waits = await self.queue(*(client.lock(f"waiting/{n}") for n in range(count)))
        with mock.patch.object(Hold, "cast_off", autospec=True, side_effect=Hold.cast_off) as visits:
            for request in self.node.requests("A")[count:]:
                request.reply("M", NOWHERE)
            await asyncio.sleep(0.001)
        self.assertEqual(visits.call_count, count)
        await client.close()
        await asyncio.gather(*waits, return_exceptions=True)

    async def test_renewals_are_not_repeated_while_they_wait_in_a_backlog(self) -> None:
        client, count = self.start(ADDRESS), 80
        locks = [client.lock(str(token), on_contended=lambda _: None) for token in range(1, count + 1)]
        for self.node.token, lock in enumerate(locks, 1):
            self.assertTrue(await lock.acquire())
        idle_at: dict[Link, float] = {}

        def answer(request: Request) -> None:
            if request.op == "A":
                self.node.token = int(request.key)
            self.node.answer(request)

        def answer_in_turn(request: Request) -> bool:
            due = idle_at[request.link] = max(idle_at.get(request.link, 0), self.now) + 0.1
            asyncio.get_running_loop().call_at(due, answer, request)
            return True

        self.node.hook = answer_in_turn
        self.node.cut_all()
        await asyncio.sleep(29)
        self.assertEqual((len(self.node.requests("A")), len(self.node.requests("E"))), (2 * count, 2 * count))
        self.assertTrue(all(lock.held for lock in locks))

    async def hold(self, count: int, bound: bool = False) -> list[holdfast.AsyncLock]:
        """Returns locks whose first extensions are due in 10 seconds."""
        client = self.start(ADDRESS)
        locks = [client.lock(str(token), bound=bound) for token in range(1, count + 1)]
        for self.node.token, lock in enumerate(locks, 1):
            self.assertTrue(await lock.acquire())
        return locks

    async def test_pushes_do_not_delay_the_repeat_of_a_renewal(self) -> None:
        locks = await self.hold(2)
        await asyncio.sleep(9.75)
        self.node.hook = lambda _: True
        for _ in range(4):
            self.node.report("ours")
            await asyncio.sleep(0.5)
        self.assertEqual(len(self.node.requests("E")), 2 * len(locks))

    async def test_renewals_leave_a_slow_connection_for_one_without_a_backlog(self) -> None:
        await self.assert_outlast_a_slow_connection(await self.hold(80))

    async def test_renewals_of_bound_locks_leave_it_within_their_window(self) -> None:
        await self.assert_outlast_a_slow_connection(await self.hold(80, bound=True))

    async def assert_outlast_a_slow_connection(self, locks: list[holdfast.AsyncLock]) -> None:
        due = self.now

        def answer_slowly(request: Request) -> bool:
            nonlocal due
            if request.link is not self.node.links[0]:
                return False
            due = max(due, self.now) + 0.9
            asyncio.get_running_loop().call_at(due, self.node.answer, request)
            return True

        self.node.hook = answer_slowly
        await asyncio.sleep(19)
        slow = [request for request in self.node.requests("E") if request.link is self.node.links[0]]
        self.assertEqual(len(slow), len(locks) // 2)
        await asyncio.sleep(10)
        self.assertEqual(sum(lock.held for lock in locks), len(locks))
