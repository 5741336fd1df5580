"""Lock objects that several callers use, decorators, and locks on several keys."""

import asyncio
import gc
import signal
import threading
import unittest
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import holdfast
from nodes import NodeTest, await_that
from simulated import Request, SimulatedTest


class SharingTest(NodeTest):
    def revoke(self, key: str, token: int) -> None:
        self.node.ask("/v1/admin/force-release", key=key, token=str(token), reason="a test")


class Threads(SharingTest):
    def setUp(self) -> None:
        super().setUp()
        self.client = self.enterContext(holdfast.Client(self.node.address))
        self.other = self.enterContext(ThreadPoolExecutor(1))

    def test_a_stale_holder_keeps_its_own_grant(self) -> None:
        lock = self.client.lock(self.key)
        for block in (False, True):
            leave = (lambda: lock.__exit__(None, None, None)) if block else lock.release
            self.assertTrue(lock.__enter__() if block else lock.acquire())
            token = lock.token
            self.revoke(self.key, token)
            await_that("the loss", lambda: not lock.held)
            self.other.submit(lock.acquire).result()
            self.assertRaises(holdfast.LockLostError, lock.extend)
            self.assertRaises(holdfast.LockLostError, leave)
            self.assertEqual((lock.held, lock.token, lock.remaining), (False, token, 0))
            self.other.submit(lock.release).result()

    def lose(self, lock: holdfast.Lock) -> None:
        self.revoke(self.key, lock.token)
        await_that("the loss", lambda: not lock.held)

    def test_a_thread_that_was_told_of_a_loss_can_release_a_later_grant(self) -> None:
        lock = self.client.lock(self.key, wait=0)
        for block in (False, True):
            leave = (lambda: lock.__exit__(None, None, None)) if block else lock.release
            self.assertTrue(lock.__enter__() if block else lock.acquire())
            self.lose(lock)
            self.assertRaises(holdfast.LockLostError, leave)
            self.assertTrue(self.other.submit(lock.acquire).result())
            self.assertTrue(lock.held)
            lock.release()

    def test_a_repeated_release_leaves_a_later_grant_alone_and_says_so(self) -> None:
        with holdfast.Client(self.node.address, release_retry=2) as client:
            lock = client.lock(self.key)
            lock.acquire()
            self.node.pause()
            try:
                self.assertRaises(holdfast.NoActiveError, lock.release)
            finally:
                self.node.signal(signal.SIGCONT)
            self.other.submit(lock.acquire).result()
            with self.assertLogs("holdfast", "WARNING"):
                lock.release()
            self.assertTrue(self.other.submit(lambda: lock.held).result())

    def test_a_release_by_token_ends_the_ownership(self) -> None:
        lock = self.client.lock(self.key)
        lock.acquire()
        self.client.release(self.key, lock.token)
        self.other.submit(lock.acquire).result()
        lock.release()

    def test_a_callback_shares_the_lost_grant_and_does_not_end_the_ownership(self) -> None:
        meet, tokens = threading.Barrier(2, timeout=30), []

        def on_lost(lock: holdfast.Lock) -> None:
            self.assertRaises(holdfast.LockLostError, lock.release)
            meet.wait()
            meet.wait()
            tokens.append(lock.token)
            meet.wait()

        lock = self.client.lock(self.key, on_lost=on_lost)
        lock.acquire()
        token = lock.token
        self.lose(lock)
        meet.wait()
        self.other.submit(lock.acquire).result()
        self.assertRaises(holdfast.LockLostError, lock.release)
        self.other.submit(lock.release).result()
        self.other.submit(lock.acquire).result()
        meet.wait()
        meet.wait()
        self.assertEqual(tokens, [token])
        lock.release()

    def test_a_dropped_reference_to_exit_releases_nothing(self) -> None:
        lock = self.client.lock(self.key)
        leave = lock.__exit__
        lock.__enter__()
        del leave
        gc.collect()
        lock.extend()
        self.other.submit(lock.__exit__, None, None, None).result()
        self.assertFalse(lock.held)

    def test_a_block_that_released_early_leaves_the_next_grant_alone(self) -> None:
        with self.client.lock(self.key) as lock:
            lock.release()
            self.other.submit(lock.acquire).result()
        self.other.submit(lock.release).result()

    def test_one_thread_acquires_and_another_releases(self) -> None:
        lock = self.client.lock(self.key, wait=0)
        for _ in range(2):
            self.assertTrue(lock.acquire())
            self.other.submit(lock.release).result()
            self.assertTrue(self.other.submit(lock.acquire).result())
            lock.release()

    def test_a_helper_may_yield_the_lock_of_a_block(self) -> None:
        with self.client.lock(self.key, lease=600) as lock:
            self.other.submit(lock.release).result()
            self.other.submit(lock.acquire).result()
            self.assertTrue(lock.held)
        self.node.await_lock(self.key, state="free")

    def test_decorator(self) -> None:
        guard = self.client.lock(self.key, lease=timedelta(minutes=2), wait=timedelta(minutes=1))
        tokens: list[int] = []

        @guard
        def double(n: int) -> int:
            self.assertGreater(guard.remaining, 60)
            guard.extend(timedelta(hours=1))
            tokens.append(guard.token)
            return 2 * n

        def generator() -> Iterator[int]:
            yield 1

        with ThreadPoolExecutor(4) as pool:
            self.assertEqual(list(pool.map(double, range(20))), list(range(0, 40, 2)))
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertRaises(TypeError, guard, generator)
        self.assertRaisesRegex(TypeError, "AsyncClient", guard, asyncio.sleep)

    def test_opposite_orders_do_not_deadlock(self) -> None:
        def work(keys: str) -> None:
            for _ in range(20):
                with self.client.lock_all(list(keys), wait=20) as lock:
                    self.assertEqual(set(lock.tokens), set(keys))

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(work, ["abc", "cba", "ba"]))

    def test_all_keys_or_none(self) -> None:
        with self.client.lock("e"):
            self.assertFalse(self.client.lock_all(["e", "d"], lease=600).acquire(wait=0.05))
            self.assertEqual(self.node.ask("/v1/lock?key=d")["state"], "free")
        self.assertRaises(TypeError, self.client.lock_all, "de")
        self.assertRaises(ValueError, self.client.lock_all, ["d", "d"])

    def test_a_cancelled_or_interrupted_acquire_has_released_its_keys(self) -> None:
        lock, press = self.client.lock_all(["j", "k"], lease=600), self.ctrl_c()

        def when_queued(action: Callable[[], object]) -> None:
            self.node.await_lock("k", waiters_total=1)
            action()

        with self.client.lock("k"):
            self.other.submit(when_queued, lock.cancel)
            self.assertFalse(lock.acquire(wait=600))
            with self.client.lock("j", wait=0):
                pass
            self.other.submit(when_queued, press)
            self.assertRaises(KeyboardInterrupt, lock.acquire, 600)
            with self.client.lock("j", wait=0):
                pass

    def test_a_key_that_is_lost_during_the_wait_is_acquired_again(self) -> None:
        lock = self.client.lock_all(["h", "i"])
        with self.client.lock("i"):
            acquired = self.other.submit(lock.acquire)
            self.node.await_lock("i", waiters_total=1)
            token = self.node.ask("/v1/lock?key=h")["holders"][0]["token"]
            self.revoke("h", token)
            await_that("the loss", lambda: self.client.status().held == 1)
        self.assertTrue(acquired.result())
        self.assertGreater(lock.tokens["h"], token)
        lock.release()

    def test_default_port_and_durations(self) -> None:
        config = holdfast.Client("n1,[::1],n2:1", reconnect=timedelta(seconds=2))._config
        self.assertEqual((config.addresses, config.reconnect), (("n1:7620", "[::1]:7620", "n2:1"), 2))


class Leases(SimulatedTest):
    async def test_keys_are_extended_only_during_the_wait(self) -> None:
        def grant_and_delay_the_next(request: Request) -> None:
            request.grant(2)
            node.delay("A", 10)

        client, node = await self.connect()
        node.intercept("A", grant_and_delay_the_next)
        lock = client.lock_all(["f", "g"], lease=3)
        self.assertTrue(await lock.acquire() and lock.held)
        extensions = node.requests("E")
        await asyncio.sleep(3)
        self.assertEqual((len(node.requests("A")), node.requests("E")), (2, extensions))
        with self.assertRaises(holdfast.LockLostError):
            await lock.release()


class Tasks(SharingTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.client = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))

    async def test_a_stale_holder_keeps_its_own_grant(self) -> None:
        lost, entered, left = asyncio.Event(), asyncio.Event(), asyncio.Event()
        lock = self.client.lock(self.key, cancel_on_loss=False, on_lost=lambda _: lost.set())

        async def second() -> bool:
            async with lock:
                entered.set()
                await left.wait()
                return lock.held

        with self.assertRaises(holdfast.LockLostError):
            async with lock:
                token = lock.token
                self.revoke(self.key, token)
                await lost.wait()
                task = asyncio.create_task(second())
                await entered.wait()
                self.assertEqual((lock.held, lock.token), (False, token))
                self.assertEqual(await asyncio.to_thread(lambda: lock.token), token)
        left.set()
        self.assertTrue(await task)

    async def test_a_task_keeps_the_grant_of_a_creator_that_is_gone(self) -> None:
        async with holdfast.AsyncClient(self.node.address) as client:
            lock, proceed = client.lock(self.key), asyncio.Event()

            async def child() -> tuple[bool, int]:
                await proceed.wait()
                return lock.held, lock.token

            async def parent() -> tuple[asyncio.Task[tuple[bool, int]], int]:
                await lock.acquire()
                return asyncio.create_task(child()), lock.token

            task, token = await asyncio.create_task(parent())
            self.revoke(self.key, token)
            while lock.held:
                await asyncio.sleep(0.001)
            gc.collect()
            await lock.acquire()
            proceed.set()
            self.assertEqual(await task, (False, token))
            await lock.release()

    async def test_wait_for_does_not_change_the_owner(self) -> None:
        lost = asyncio.Event()
        lock = self.client.lock(self.key, on_lost=lambda _: lost.set())
        self.assertTrue(asyncio.iscoroutinefunction(lock.acquire))

        async def acquire() -> None:
            await asyncio.wait_for(lock.acquire(), 30)

        await acquire()
        self.revoke(self.key, lock.token)
        await lost.wait()
        await asyncio.create_task(acquire())
        with self.assertRaises(holdfast.LockLostError):
            await asyncio.wait_for(lock.release(), 30)
        self.assertEqual(self.client.status().held, 1)

    async def test_a_task_that_was_told_of_a_loss_can_release_a_later_grant(self) -> None:
        lost = asyncio.Event()
        lock = self.client.lock(self.key, on_lost=lambda _: lost.set())

        async def acquire() -> None:
            await lock.acquire()

        await acquire()
        self.revoke(self.key, lock.token)
        await lost.wait()
        with self.assertRaises(holdfast.LockLostError):
            await asyncio.wait_for(lock.release(), 30)
        await asyncio.create_task(acquire())
        await lock.release()

    async def test_a_cancelled_release_ends_the_ownership(self) -> None:
        lock = self.client.lock(self.key)

        async def acquire() -> None:
            await lock.acquire()

        await acquire()
        release = asyncio.create_task(lock.release())
        await asyncio.sleep(0)
        release.cancel()
        await asyncio.create_task(acquire())
        await lock.release()

    async def test_a_task_of_a_block_may_acquire_it_a_new_grant(self) -> None:
        async def acquire() -> None:
            await lock.acquire()

        async with self.client.lock(self.key) as lock:
            await lock.release()
            await asyncio.create_task(acquire())
            self.assertTrue(lock.held)
        self.assertEqual(self.client.status().held, 0)

    async def test_decorator(self) -> None:
        guard = self.client.lock(self.key)

        @guard
        async def token() -> int:
            await asyncio.sleep(0)
            return guard.token

        self.assertEqual(len(set(await asyncio.gather(*(token() for _ in range(10))))), 10)

    async def test_the_loss_of_one_key_ends_the_block(self) -> None:
        with self.assertRaises(holdfast.LockLostError):
            async with self.client.lock_all(["a", "b"], lease=600) as lock:
                self.revoke("b", lock.tokens["b"])
                await asyncio.sleep(30)
        self.node.await_lock("a", state="free")

    async def test_cancellation_at_every_step(self) -> None:
        async def work() -> None:
            while True:
                async with self.client.lock_all(["c", "d"], lease=600):
                    pass

        for steps in range(60):
            task = asyncio.create_task(work())
            for _ in range(steps):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])
            async with self.client.lock_all(["c", "d"], wait=20) as lock:
                self.assertTrue(lock.held)
