"""Values, slots, resizing, and asking who holds a key, against real nodes."""

import asyncio
import hashlib
import json
import tempfile
import threading
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import holdfast
from nodes import NOTICES_SILENCE, PATIENCE, Cluster, Node, NodeTest, await_that


def values(holders: holdfast.Holders) -> list[str]:
    return [holder.value for holder in holders]


def await_poll(client: holdfast.Client) -> None:
    await_that("a pending request", lambda: any(connection.pending for connection in client.status().connections))


class SingleNode(NodeTest):
    def setUp(self) -> None:
        super().setUp()
        self.pool = self.enterContext(ThreadPoolExecutor())
        self.client = self.enterContext(holdfast.Client(self.node.address, owner="me"))

    def test_a_value_lasts_as_long_as_its_grant(self) -> None:
        value = "\0\n" + "é" * 127
        with self.client.lock(self.key, value=value, lease=60) as lock:
            (holder,) = holders = self.client.holders(self.key)
            self.assertEqual((holder.owner, holder.value, holder.token, holder.slot), ("me", value, lock.token, None))
            self.assertTrue(1 < holder.remaining <= 60)
            self.assertEqual((holders.total, holders.shared, lock.slot), (1, False, None))
            self.assertTrue(self.client.locked(self.key) and self.client.lock(self.key).locked())
            self.assertTrue(self.client.lock_all(["!free", self.key]).locked())
        self.assertEqual(self.client.holders(self.key), [])
        self.assertFalse(self.client.locked(self.key) or lock.locked())

    def test_lead_publishes_its_value(self) -> None:
        self.assertEqual(self.client.lead(self.key, lambda _: values(self.client.holders(self.key)), value="here"), ["here"])

    def test_arguments(self) -> None:
        self.assertRaisesRegex(ValueError, "^value: 257 bytes", self.client.lock, self.key, value="é" * 128 + "x")
        self.assertRaisesRegex(ValueError, "^value", self.client.lock, self.key, value="\ud800")
        self.assertRaisesRegex(TypeError, "^value", self.client.lock, self.key, value=b"")
        self.assertRaisesRegex(ValueError, "^resize", self.client.lock, self.key, shared=True, resize=True)
        for call in self.client.holders, self.client.locked, self.client.follow:
            self.assertRaisesRegex(ValueError, "^key", call, "")

    def test_the_lowest_free_slot(self) -> None:
        first, second = (self.enterContext(self.client.lock(self.key, slots=3)) for _ in range(2))
        self.assertEqual((first.slot, second.slot), (0, 1))
        with self.client.lock_all([self.key, self.key + "2"], slots=3) as both:
            self.assertEqual(both.slots, {self.key: 2, self.key + "2": 0})
            self.assertRaisesRegex(AttributeError, r"slots\[key\]", lambda: both.slot)
        first.release()
        with self.client.lock(self.key, slots=3) as third:
            self.assertEqual(third.slot, 0)
            self.assertEqual([holder.slot for holder in self.client.holders(self.key)], [1, 0])

    def test_resize(self) -> None:
        old = self.enterContext(self.client.lock(self.key, slots=2))
        self.assertRaises(holdfast.MismatchError, self.client.lock(self.key, slots=3).acquire)
        new = [self.client.lock(self.key, slots=3, resize=True) for _ in range(3)]
        self.assertEqual([lock.acquire(wait=0) for lock in new], [True, False, False])
        self.assertEqual(self.client.holders(self.key).slots, 2)
        old.release()
        self.assertEqual([lock.acquire(wait=0) for lock in new[1:]], [True, True])
        self.assertEqual(self.client.holders(self.key).slots, 3)

    def test_an_answer_in_many_frames(self) -> None:
        wanted = [f"{i:256}" for i in range(1001)]
        for value in wanted:
            self.client.lock(self.key, shared=True, value=value, lease=600).acquire()
        for holders in self.client.holders(self.key), next(self.client.follow(self.key)):
            self.assertEqual((values(holders), holders.total, holders.shared), (wanted[:1000], 1001, True))

    def test_follow_skips_extensions_and_reaches_the_latest_state(self) -> None:
        follower = self.client.follow(self.key)
        self.assertEqual(next(follower), [])
        with self.client.lock(self.key, value="a") as lock:
            self.assertEqual(values(next(follower)), ["a"])
            change = self.pool.submit(lambda: next(follower))
            await_poll(self.client)
            lock.extend(60)
        self.assertEqual(change.result(PATIENCE), [])
        with self.client.lock(self.key, value="b"):
            pass
        with self.client.lock(self.key, value="c"):
            self.assertEqual(values(next(follower)), ["c"])

    def test_closing_ends_a_follower_in_another_thread(self) -> None:
        for what in "follower", "client":
            with self.subTest(what), holdfast.Client(self.node.address) as client:
                follower = client.follow(self.key)
                next(follower)
                rest = self.pool.submit(lambda: list(follower))
                await_that("the thread to wait", lambda: follower._waiting)
                self.assertRaisesRegex(RuntimeError, "another caller", next, follower)
                (client.close if what == "client" else follower.close)()
                self.assertEqual((rest.result(PATIENCE), list(follower)), ([], []))
        self.assertRaises(holdfast.ClosedError, client.follow, self.key)


class Scopes(unittest.TestCase):
    def test_what_each_scope_sees(self) -> None:
        tokens = Path(self.enterContext(tempfile.TemporaryDirectory()), "tokens")
        lines = ({"name": s, "scopes": [s], "sha256": hashlib.sha256(s.encode()).hexdigest()} for s in ("lock", "read"))
        tokens.write_text("".join(json.dumps(line) + "\n" for line in lines))
        node = Node(HOLDFAST_TOKENS_FILE=str(tokens))
        self.addCleanup(node.kill)
        locker, reader = (self.enterContext(holdfast.Client(node.address, auth_token=s)) for s in ("lock", "read"))
        with locker.lock("jobs", value="here"):
            self.assertTrue(locker.locked("jobs") and reader.locked("jobs"))
            self.assertEqual([(holder.value, holder.token) for holder in reader.holders("jobs")], [("here", None)])
            self.assertRaises(holdfast.UnauthorizedError, locker.holders, "jobs")
            self.assertRaises(holdfast.UnauthorizedError, next, locker.follow("jobs"))
            with self.assertLogs("holdfast"), holdfast.Client(node.address, auth_token="?") as stranger:
                self.assertRaises(holdfast.UnauthorizedError, next, stranger.follow("jobs"))


class Failover(unittest.TestCase):
    def test_priority_mode_with_a_killed_node(self) -> None:
        self.follow_through(Node.kill, raft=False)

    def test_raft_mode_with_a_frozen_node(self) -> None:
        self.follow_through(Node.pause, raft=True, **NOTICES_SILENCE)

    def follow_through(self, fault: Callable[[Node], None], raft: bool, **settings: str) -> None:
        cluster = Cluster(self.enterContext(tempfile.TemporaryDirectory()) if raft else "", **settings)
        self.addCleanup(cluster.end)
        client = self.enterContext(holdfast.Client(cluster.addresses, release_retry=PATIENCE))
        first, second = (client.lock("gpu", slots=2, value=value, lease=600, on_contended=id) for value in "ab")
        first.acquire()
        second.acquire()
        seen = self.follow_with_both_clients(cluster.addresses)
        await_that("the first state", lambda: all(seen))
        waiter = client.lock("gpu", slots=4, resize=True, value="c", lease=600)
        threading.Thread(target=waiter.acquire, daemon=True).start()
        cluster.nodes[0].await_lock("gpu", waiters_total=1)
        cluster.settled()

        fault(cluster.nodes[0])
        first.release()
        latest = [("b", 1), ("c", 0)]
        await_that("the latest state", lambda: waiter.held and all(states[-1] == latest for states in seen))
        for states in seen:
            self.assertIn(states[:-1], ([[("a", 0), ("b", 1)]], [[("a", 0), ("b", 1)], [("b", 1)]]))
        self.assertEqual((second.held, second.slot, waiter.slot), (True, 1, 0))
        self.assertEqual(values(client.holders("gpu")), ["b", "c"])

    def follow_with_both_clients(self, addresses: list[str]) -> list[list[list[tuple[str, int | None]]]]:
        """Returns the growing lists of states that each has seen. Neither client sends any other request."""
        seen: list[list[list[tuple[str, int | None]]]] = [[], []]

        def follow() -> None:
            for holders in client.follow("gpu"):
                seen[0].append([(holder.value, holder.slot) for holder in holders])

        async def follow_async() -> None:
            async for holders in async_client.follow("gpu"):
                seen[1].append([(holder.value, holder.slot) for holder in holders])

        pool = self.enterContext(ThreadPoolExecutor())
        client, async_client = self.enterContext(holdfast.Client(addresses)), holdfast.AsyncClient(addresses)
        runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
        loop = runner.get_loop()
        pool.submit(follow)
        pool.submit(lambda: runner.run(follow_async())).add_done_callback(lambda _: runner.close())
        self.addCleanup(lambda: asyncio.run_coroutine_threadsafe(async_client.close(), loop))
        return seen
