"""When a client withdraws the ticket of an acquire, and when it must not."""

import asyncio
import contextlib
import itertools
from collections.abc import Callable

import holdfast
from simulated import NOWHERE, Request, SimulatedNode, WatchedTest

Action = Callable[[Request], object]

TICKET = b"0123456789abcdef"
FOUND = 7  # the fencing token of the grant that a withdrawal finds

ACTIONS: dict[str, Action] = {
    "dropped": lambda request: request.link.cut(),
    "in doubt": lambda request: request.reply("M", NOWHERE + b"\1"),
    "redirected": lambda request: request.reply("M", NOWHERE),
    "unavailable": lambda request: request.refuse(6),
    "replaced": lambda request: request.reply("C", b"\1"),
    "granted": lambda request: request.grant(1),
    "taken": lambda request: request.reply("T"),
    "removed": lambda request: request.reply("C"),
    "mismatch": lambda request: request.refuse(7),
    "limit": lambda request: request.refuse(5),
    "pending": lambda _: None,
}

# What happens to the first requests, and whether a node may have granted one of them.
BEGINNINGS: dict[tuple[str, ...], bool] = {
    (): False, ("unavailable",): False, ("dropped",): True, ("in doubt",): True,
    ("dropped", "redirected"): True, ("in doubt", "unavailable"): True,
}


def is_withdrawal(request: Request) -> bool:
    return request.op == "A" and request.fields[26:35] == 8 * b"\xff" + b"\x20"  # the last attempt, and UNUSED


def withdrawals(node: SimulatedNode) -> list[Request]:
    return [request for request in node.requests("A") if is_withdrawal(request)]


def script(node: SimulatedNode, *names: str, withdrawal: Action = lambda request: request.grant(FOUND)) -> None:
    """Passes each acquire to the next of the named actions, except withdrawals."""
    actions = [ACTIONS[name] for name in names]
    node.intercept("A", lambda request: (withdrawal if is_withdrawal(request) else actions.pop(0))(request), times=100)


class Withdrawals(WatchedTest):
    async def test_a_decided_acquire(self) -> None:
        endings = "granted", "taken", "removed", "mismatch", "limit"
        for beginning, ending, wait, ticket in itertools.product(BEGINNINGS, endings, (0, 30, None), (None, TICKET)):
            with self.subTest(beginning=beginning, ending=ending, wait=wait, ticket=ticket):
                node = await self.watch(wait=wait, ticket=ticket, lease=30)
                script(node, *beginning, ending)
                with contextlib.suppress(holdfast.NotAcquiredError, holdfast.ServerError):
                    await self.lock.acquire()
                await asyncio.sleep(1)
                wanted = int(BEGINNINGS[beginning] and ending != "granted" and not ticket)
                self.assertEqual((len(withdrawals(node)), node.released), (wanted, wanted * [FOUND]))
                self.assertEqual(self.lock.held, ending == "granted")
                self.assertEqual(len({request.fields[10:26] for request in node.requests("A")}), 1)

    async def test_a_cancelled_acquire(self) -> None:
        endings = {"granted": False, "removed": False, "dropped": True, "redirected": True, "replaced": True, "unavailable": True}
        for beginning, ending, wait, ticket in itertools.product(BEGINNINGS, endings, (0, None), (None, TICKET)):
            with self.subTest(beginning=beginning, ending=ending, wait=wait, ticket=ticket):
                node = await self.watch(wait=wait, ticket=ticket, lease=30)
                script(node, *beginning, "pending")
                call = asyncio.create_task(self.lock.acquire())
                await asyncio.sleep(0.8)
                call.cancel()
                await asyncio.sleep(0.01)
                ACTIONS[ending](node.requests("A")[len(beginning)])
                await asyncio.sleep(1)
                wanted = int((BEGINNINGS[beginning] or endings[ending]) and not ticket)
                self.assertEqual(len(withdrawals(node)), wanted)
                self.assertEqual(sorted(node.released), (ending == "granted") * [1] + wanted * [FOUND])

    async def test_a_cancelled_acquire_that_outlives_its_withdrawal(self) -> None:
        endings = {"granted": [1], "removed": []} | dict.fromkeys(("dropped", "in doubt", "redirected", "replaced"), [FOUND])
        for ending, wait, delay in itertools.product(endings, (0, None), (2, 20)):  # 20 s is past the release retry time
            with self.subTest(ending=ending, wait=wait, delay=delay):
                node = await self.watch(wait=wait)
                script(node, "pending", withdrawal=ACTIONS["taken"])
                await self.give_up(self.lock.acquire())
                await asyncio.sleep(delay)
                self.assertEqual(len(withdrawals(node)), 1)
                script(node)
                ACTIONS[ending](node.requests("A")[0])
                await asyncio.sleep(1)
                self.assertEqual(node.released, endings[ending])

    async def test_close_starts_no_withdrawal(self) -> None:
        before = asyncio.all_tasks()
        node = await self.watch()
        script(node, "pending", withdrawal=ACTIONS["taken"])
        await self.give_up(self.lock.acquire())
        await asyncio.sleep(2)
        with self.assertNoLogs("holdfast", "WARNING"):
            await self.client.close()
            self.assertEqual(asyncio.all_tasks(), before)

    async def test_an_undecided_withdrawal_is_repeated(self) -> None:
        for ending in "dropped", "in doubt", "redirected", "replaced", "unavailable", "pending":
            with self.subTest(ending):
                node = await self.watch(wait=0)
                script(node, "dropped", "taken", withdrawal=ACTIONS["pending"])
                self.assertFalse(await self.lock.acquire())
                await asyncio.sleep(0.01)
                script(node)
                ACTIONS[ending](withdrawals(node)[0])
                await asyncio.sleep(3)
                self.assertEqual(node.released, [FOUND])

    async def test_several_keys_fail_only_after_the_withdrawal(self) -> None:
        node = await self.watch()
        loop = asyncio.get_running_loop()
        script(node, "granted", "dropped", "taken", withdrawal=lambda request: loop.call_later(0.1, request.grant, FOUND))
        self.assertFalse(await self.client.lock_all(["a", "b"], wait=0).acquire())
        self.assertEqual(node.released, [1, FOUND])


class SlowLink(WatchedTest):
    async def test_a_cleanup_is_repeated_only_after_a_failure(self) -> None:
        """For 3.5 s, the connection of a background release or a cancelled acquire delivers no response."""
        for op, (ending, wanted) in itertools.product("RA", {"slow": 1, "dropped": 2, "unavailable": 2}.items()):
            with self.subTest(op=op, ending=ending):
                node = await self.watch()
                node.intercept("A")
                call = asyncio.create_task(self.lock.acquire())
                await asyncio.sleep(2)
                call.cancel()
                await asyncio.sleep(0)
                node.hook = lambda _: True
                if op == "R":
                    node.requests("A")[0].grant(1)
                await asyncio.sleep(3.5)
                [request] = node.requests(op)
                node.hook = lambda _: False
                ACTIONS.get(ending, node.answer)(request)
                await asyncio.sleep(1)
                self.assertEqual((len(node.requests(op)), set(node.released)), (wanted, {1}))

    async def test_the_retry_time_counts_from_the_end_of_the_acquire(self) -> None:
        node = await self.watch()
        node.hook = lambda _: True
        await self.give_up(self.lock.acquire())
        await asyncio.sleep(4.9)
        script(node, withdrawal=lambda request: asyncio.get_running_loop().call_later(0.5, request.grant, FOUND))
        ACTIONS["dropped"](node.requests("A")[0])
        await asyncio.sleep(2)
        self.assertEqual((node.released, [event.kind for _, event in self.events].count("abandoned")), ([FOUND], 0))

    async def test_a_dead_connection_is_left_in_time(self) -> None:
        client, node = await self.connect()
        lock = client.lock("jobs", lease=3600)
        await lock.acquire()
        await asyncio.sleep(1)  # past the acquire's ping
        node.intercept("R", lambda request: setattr(request.link, "muted", True))
        began = self.now
        lock._latest.granted.abandon()
        await asyncio.sleep(10)
        self.assert_times(node.requests("R"), began, [0, 4.02])

    async def test_two_dead_connections_are_left_in_time(self) -> None:
        """A firewall that loses its state silences both connections to a node at once."""
        for count in 2, 3:  # either has the next turn
            with self.subTest(count=count):
                client, node = await self.connect()
                await asyncio.sleep(2)
                locks = [client.lock(f"key/{i}", lease=3600) for i in range(count)]
                for lock in locks:
                    await lock.acquire()
                await asyncio.sleep(1)  # past the acquires' pings
                dead = {request.link for request in node.requests("A")}
                self.assertEqual(len(dead), 2)
                for link in dead:
                    link.muted = True
                locks[0]._latest.granted.abandon()
                await asyncio.sleep(6)
                self.assertNotIn(node.requests("R")[-1].link, dead)
