"""An unlimited wait inside a block that holds the same key."""

import asyncio
import contextlib
import contextvars
import secrets
import unittest
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import holdfast
from nodes import PATIENCE, Node, NodeTest

LIMIT: dict[str, Any] = {"max_hold": 10}  # ends the wait that a failing test begins


def take(lock: holdfast.Lock) -> None:
    with lock:
        pass


@contextlib.contextmanager
def wrapped(lock: holdfast.Lock) -> Iterator[None]:
    with lock:
        yield


class Threads(NodeTest):
    def setUp(self) -> None:
        super().setUp()
        self.client = self.enterContext(holdfast.Client(self.node.address))
        self.other = self.enterContext(holdfast.Client(self.node.address.replace("127.0.0.1", "localhost")))
        self.pool = self.enterContext(ThreadPoolExecutor(1))

    def assert_refused(self, call: Callable[[], object]) -> None:
        self.assertRaisesRegex(RuntimeError, "wait for itself", call)

    def assert_waits(self, call: Callable[[], object], release: Callable[[], object], node: Node | None = None) -> None:
        def release_when_queued() -> None:
            (node or self.node).await_lock(self.key, waiters_total=1)
            release()

        released = self.pool.submit(release_when_queued)
        call()
        released.result(PATIENCE)

    def test_every_unlimited_wait_is_refused(self) -> None:
        key = self.key
        with self.client.lock(key, **LIMIT) as outer:
            for client in self.client, self.other:
                self.assert_refused(lambda: take(client.lock(key)))
                self.assert_refused(client.lock(key).acquire)
                self.assert_refused(client.lock(key, shared=True).acquire)
                self.assert_refused(client.lock(key)(lambda: None))
                self.assert_refused(client.lock_all(["a", key]).acquire)
                self.assert_refused(lambda: client.try_with_lock(key, print, wait=None))
                self.assert_refused(lambda: client.lead(key, print))
            self.assertEqual((outer.held, self.client.locked("a")), (True, False))
        take(self.client.lock(key))

    def test_every_block_counts(self) -> None:
        def work(*_: object) -> None:
            with self.client.lock("another"):
                self.assert_refused(self.client.lock(self.key).acquire)

        lock = self.client.lock(self.key, **LIMIT)
        lock(work)()
        self.client.try_with_lock(self.key, work, **LIMIT).get()
        self.client.lead(self.key, work, **LIMIT)
        for block in self.client.lock_all(["a", self.key], **LIMIT), self.client.lock(self.key, shared=True, **LIMIT):
            with block:
                work()
        with wrapped(lock):
            work()
        with contextlib.ExitStack() as stack:
            stack.enter_context(wrapped(lock))
            work()

    def test_a_limited_wait_is_not_refused(self) -> None:
        with self.client.lock(self.key):
            self.assertEqual([self.client.lock(self.key).acquire(wait) for wait in (0, 0.01)], [False, False])

    def test_what_can_share_the_key_is_not_refused(self) -> None:
        cases: list[dict[str, Any]] = [{"shared": True}, {"slots": 2}]
        for options in cases:
            with self.client.lock(self.key, **options):
                take(self.client.lock(self.key, **options))
        ticket = secrets.token_bytes(16)
        with self.client.lock(self.key, ticket=ticket):
            self.assertTrue(self.other.lock(self.key, ticket=ticket, lease=30).acquire())

    def test_a_full_semaphore_waits(self) -> None:
        elsewhere = self.other.lock(self.key, slots=2)
        elsewhere.acquire()
        with self.client.lock(self.key, slots=2):
            self.assert_waits(lambda: take(self.client.lock(self.key, slots=2)), elsewhere.release)

    def test_neither_a_plain_acquire_nor_a_block_that_has_released_counts(self) -> None:
        plain = self.other.lock(self.key)
        with self.client.lock(self.key) as outer:
            outer.release()
            plain.acquire()
            self.assert_waits(lambda: take(self.client.lock(self.key)), plain.release)

    def test_another_thread_waits(self) -> None:
        with self.client.lock(self.key):
            taken = self.pool.submit(contextvars.copy_context().run, take, self.client.lock(self.key))
            self.node.await_lock(self.key, waiters_total=1)
        taken.result(PATIENCE)

    def test_a_pools_thread_that_has_entered_a_block_for_another_job_waits(self) -> None:
        block = wrapped(self.client.lock(self.key))
        self.pool.submit(block.__enter__).result(PATIENCE)
        taken = self.pool.submit(take, self.client.lock(self.key))
        self.node.await_lock(self.key, waiters_total=1)
        block.__exit__(None, None, None)
        taken.result(PATIENCE)

    def test_a_block_that_this_frame_has_entered_in_another_context_does_not_count(self) -> None:
        """So FastAPI runs a dependency."""
        block = wrapped(self.client.lock(self.key))
        contextvars.copy_context().run(block.__enter__)
        self.assert_waits(lambda: take(self.client.lock(self.key)), lambda: block.__exit__(None, None, None))

    def test_the_same_key_on_another_server_waits(self) -> None:
        node = Node()
        self.addCleanup(node.kill)
        client = self.enterContext(holdfast.Client(node.address))
        elsewhere = client.lock(self.key)
        elsewhere.acquire()
        with self.client.lock(self.key):
            self.assert_waits(lambda: take(client.lock(self.key)), elsewhere.release, node)


class Tasks(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.client = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))

    async def take(self, *_: object) -> None:
        async with self.client.lock(self.key):
            pass

    async def test_the_same_task_is_refused(self) -> None:
        @contextlib.asynccontextmanager
        async def locked() -> AsyncIterator[None]:
            async with self.client.lock(self.key, **LIMIT):
                yield

        async def work(*_: object) -> None:
            await asyncio.sleep(0)
            for call in self.take, self.client.lock(self.key).acquire, lambda: self.client.lead(self.key, self.take):
                with self.assertRaisesRegex(RuntimeError, "wait for itself"):
                    await call()
            with holdfast.Client(self.node.address) as blocking:
                self.assertRaisesRegex(RuntimeError, "wait for itself", blocking.lock(self.key).acquire)

        await self.client.lock(self.key, **LIMIT)(work)()
        (await self.client.try_with_lock(self.key, work, **LIMIT)).get()
        async with locked():
            await work()

    async def test_a_child_task_waits(self) -> None:
        for call in self.take, self.client.lock(self.key).acquire:
            async with self.client.lock(self.key):
                child: asyncio.Task[object] = asyncio.create_task(call())
                await asyncio.to_thread(self.node.await_lock, self.key, waiters_total=1)
            await child
