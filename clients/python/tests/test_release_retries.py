"""Releases and cancels whose responses are late, lost or refused."""

import asyncio
from collections.abc import Callable

import holdfast
from holdfast._errors import DENIED
from simulated import LOSSY, NOWHERE, Request, WatchedTest

TICKET = b"0123456789abcdef"
TRY_AND_RETRY = 3


class Release(WatchedTest):
    async def test_lock_is_not_held_from_the_start_of_its_release(self) -> None:
        node = await self.hold()
        node.delay("R", 0.5)
        releasing = asyncio.create_task(self.lock.release())
        await asyncio.sleep(0.01)
        self.assertEqual((self.lock.held, self.client.status().held, self.reported), (False, 0, ["granted"]))
        await releasing
        await asyncio.sleep(60)
        self.assertEqual((node.released, self.reported), ([1], ["granted", "released"]))

    async def test_delayed_response_does_not_prevent_the_repair_of_a_release(self) -> None:
        node = await self.hold(features=LOSSY)
        later = self.client.lock("later")
        await later.acquire()
        await self.lock.release()
        await later.extend()  # the client alternates between its two connections
        node.hook = lambda _: True  # the node has crashed, with one response in flight
        releasing = asyncio.create_task(later.release())
        await asyncio.sleep(1.5)
        answered, delayed = node.requests("R")[:2]
        self.assertIs(answered.link, delayed.link)
        delayed.reply("R")
        await asyncio.sleep(0.01)
        node.hook = lambda _: False
        delayed.link.cut()
        await asyncio.wait([releasing])
        releasing.exception()
        await asyncio.sleep(5)
        self.assertEqual([request.key for request in node.requests("R")].count(b"jobs"), 2)

    async def test_repaired_release_is_repaired_again(self) -> None:
        node = await self.hold(features=LOSSY, wait=0)  # a try, whose ticket is not withdrawn
        await self.lock.release()
        node.intercept("R", lambda request: request.reply("N"), times=-1)  # the node may yet lose the release
        for sent, pause in (2, 0.5), (3, 5):  # the second time, the client has to reconnect
            [request for request in node.requests("R") if request.token == 1][-1].link.cut()
            await asyncio.sleep(pause)
            self.assertEqual(node.released.count(1), sent)

    async def test_release_is_repaired_after_a_redirect(self) -> None:
        """All nodes may crash before their journals have the release."""
        node = await self.hold(features=LOSSY, wait=0)
        await self.lock.release()
        link = node.requests("R")[0].link
        link.write("M\0", 0, b"", NOWHERE)
        await asyncio.sleep(0.01)
        link.cut()
        await asyncio.sleep(5)
        self.assertEqual(node.released.count(1), 2)

    async def test_not_held_means_released_only_after_an_unknown_outcome(self) -> None:
        cases: list[tuple[str, Callable[[Request], None], bool]] = [
            ("at once", lambda request: request.reply("N"), False),
            ("redirect", lambda request: request.reply("M", NOWHERE), False),
            ("error", lambda request: request.refuse(6), False),
            ("in doubt", lambda request: request.reply("M", NOWHERE + b"\1"), True),
            ("dropped", lambda request: request.link.cut(), True),
            ("no response", lambda _: None, True),
        ]
        for name, first, done in cases:
            with self.subTest(name):
                node = await self.hold()

                def answer(request: Request) -> None:
                    if len(node.released) == 1 and request.key == b"jobs":
                        first(request)
                    else:
                        request.reply("N")

                node.intercept("R", answer, times=-1)
                await (self.lock.release() if done else self.assert_raises_lost(self.lock.release(), DENIED))
                with self.assertRaisesRegex(holdfast.NotHeldError, "released before"):
                    await self.lock.release()

    async def test_release_that_reached_no_node_is_left_to_the_next_call(self) -> None:
        node = await self.hold()
        node.intercept("R", times=-1)
        with self.assertRaises(holdfast.NoActiveError):
            await self.lock.release()
        self.assert_about(self.now - self.start, 5)
        await asyncio.sleep(10)
        self.assert_times(node.requests("R"), self.start, [0, 1, 3])
        node.intercept("R", lambda request: request.reply("N"))
        await self.lock.release()
        await asyncio.sleep(0.01)
        self.assertEqual((len(node.released), self.reported), (4, ["granted", "released"]))

    async def test_cancelled_release_goes_on_in_the_background(self) -> None:
        node = await self.hold()
        node.intercept("R")
        await self.give_up(self.lock.release())
        await asyncio.sleep(10)
        with self.assertRaisesRegex(holdfast.NotHeldError, "released before"):
            await self.lock.release()
        self.assertEqual(node.released, [1, 1])

    async def test_close_waits_for_a_release_that_it_interrupts(self) -> None:
        node = await self.hold()
        node.intercept("R")
        releasing = asyncio.create_task(self.lock.release())
        await asyncio.sleep(0.01)
        await self.client.close()
        with self.assertRaises(holdfast.ClosedError):
            await releasing
        self.assertEqual(node.released, [1, 1])


class Cancel(WatchedTest):
    async def test_late_grant_is_released_although_an_earlier_lock_had_its_token(self) -> None:
        node = await self.hold()
        await self.lock.release()
        node.delay("A", 0.2)
        await self.give_up(self.lock.acquire())
        await asyncio.sleep(1)
        self.assertEqual(node.released, [1, 1])

    async def test_late_grant_is_left_to_the_handle_that_is_releasing_it(self) -> None:
        node = await self.hold(ticket=TICKET, lease=30)
        node.intercept("A")
        await self.give_up(self.client.lock("jobs", ticket=TICKET, lease=30).acquire())
        node.delay("R", 0.5)
        asyncio.get_running_loop().call_later(0.1, node.answer, node.requests("A")[1])
        await self.lock.release()
        self.assertEqual(node.released, [1])

    async def test_wait_ends_without_a_response_and_is_withdrawn_over_the_other_connection(self) -> None:
        client, node = await self.connect()  # with the usual ping timeout, which ends the silent connection
        node.intercept("A", lambda request: setattr(request.link, "muted", True))
        began = self.now
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock("jobs").acquire(wait=0.5)
        self.assert_about(self.now - began, 1.5)
        await asyncio.sleep(5)
        silent = node.requests("A")[0].link
        self.assertIn(TRY_AND_RETRY, [request.flags for request in node.requests("A") if request.link is not silent])
        self.assertIn(1, [request.token for request in node.requests("R") if request.link is not silent])

    async def test_close_releases_a_grant_that_is_in_flight(self) -> None:
        node = await self.watch()
        node.delay("A", 0.3)
        acquiring = asyncio.create_task(self.lock.acquire())
        await asyncio.sleep(0.01)
        await self.client.close()
        with self.assertRaises(holdfast.ClosedError):
            await acquiring
        self.assertEqual(node.released, [1])
