"""A blocking lock in a coroutine, while another task of the same event loop holds its key."""

import asyncio
import secrets
import threading
import unittest
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import holdfast
from nodes import PATIENCE, Node, NodeTest, await_that

LEASE = 10  # ends the wait that a failing test begins


class Deadlock(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.client = self.enterContext(holdfast.Client(self.node.address))
        self.other = self.enterContext(holdfast.Client(self.node.address.replace("127.0.0.1", "localhost")))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))

    @asynccontextmanager
    async def held_by_a_task(self, lock: Any, block: bool = True) -> AsyncIterator[None]:
        entered, leave = asyncio.Event(), asyncio.Event()

        async def body() -> None:
            entered.set()
            await leave.wait()

        async def hold() -> None:
            if isinstance(lock, holdfast.AsyncLock) and block:
                async with lock:
                    await body()
            elif isinstance(lock, holdfast.AsyncLock):
                await asyncio.create_task(lock.acquire())
                await body()
                await lock.release()
            elif block:
                with lock:
                    await body()
            else:
                lock.acquire()
                await body()
                lock.release()

        task = asyncio.create_task(hold())
        await asyncio.wait_for(entered.wait(), PATIENCE)
        try:
            yield
        finally:
            leave.set()
            await task

    @contextmanager
    def when_queued(self, action: Callable[[], object], key: str = "", node: Node | None = None) -> Iterator[None]:
        def act() -> None:
            (node or self.node).await_lock(key or self.key, waiters_total=1)
            action()

        thread = threading.Thread(target=act)
        thread.start()
        try:
            yield
        finally:
            thread.join()

    def assert_refused(self, call: Callable[[], object]) -> None:
        self.assertRaisesRegex(RuntimeError, "holdfast.AsyncClient", call)

    def take(self, lock: holdfast.Lock) -> None:
        with lock:
            pass

    async def test_every_wait_without_a_limit_is_refused(self) -> None:
        client, key = self.client, self.key
        calls: dict[str, Callable[[], object]] = {
            "with": lambda: self.take(client.lock(key)),
            "acquire": client.lock(key).acquire,
            "acquire(True)": lambda: client.lock(key, wait=1).acquire(True),
            "shared": client.lock(key, shared=True).acquire,
            "decorator": client.lock(key)(lambda: None),
            "key function": client.lock(lambda: key)(lambda: None),
            "lock_all": client.lock_all(["a", key]).acquire,
            "try_with_lock": lambda: client.try_with_lock(key, print, wait=None),
            "lead": lambda: client.lead(key, print),
        }
        async with self.held_by_a_task(client.lock(key, lease=LEASE)):
            for name, call in calls.items():
                with self.subTest(name):
                    self.assert_refused(call)
        self.assertEqual((client.locked("a"), client.locked(key)), (False, False))

    async def test_every_holder_counts(self) -> None:
        clients: list[Any] = [self.client, self.other, self.tasks]
        for client in clients:
            for lock in client.lock(self.key, lease=LEASE), client.lock_all(["a", self.key], lease=LEASE):
                for block in True, False:
                    async with self.held_by_a_task(lock, block):
                        self.assert_refused(self.client.lock(self.key).acquire)

    async def test_an_async_lock_counts_after_its_task_has_ended(self) -> None:
        lock = self.tasks.lock(self.key, lease=LEASE)

        async def acquire() -> None:
            await lock.acquire()

        await asyncio.create_task(acquire())
        self.assert_refused(self.client.lock(self.key).acquire)
        await lock.release()

    async def test_a_try_and_a_limited_wait_are_not_refused(self) -> None:
        async with self.held_by_a_task(self.client.lock(self.key)):
            self.assertEqual([self.client.lock(self.key).acquire(wait) for wait in (0, False, 0.01)], [False] * 3)
            self.assertEqual(self.client.try_with_lock(self.key, print).outcome, "busy")

    async def test_a_shared_lock_is_refused_only_behind_a_writer(self) -> None:
        async with self.held_by_a_task(self.client.lock(self.key, shared=True, lease=LEASE)):
            self.take(self.client.lock(self.key, shared=True))
            self.assert_refused(self.client.lock(self.key).acquire)
            writer = asyncio.get_running_loop().run_in_executor(None, self.take, self.other.lock(self.key))
            self.node.await_lock(self.key, waiters_total=1)
            self.assert_refused(self.client.lock(self.key, shared=True).acquire)
        await writer

    async def test_a_semaphore_is_refused_only_if_the_loop_leaves_no_room(self) -> None:
        elsewhere = self.other.lock(self.key, slots=3)
        await asyncio.to_thread(elsewhere.acquire)
        async with self.held_by_a_task(self.client.lock(self.key, slots=3, weight=2, lease=LEASE)):
            self.assert_refused(self.client.lock(self.key, slots=3, weight=2).acquire)
            with self.when_queued(elsewhere.release), self.client.lock(self.key, slots=3):
                self.assert_refused(self.client.lock(self.key, slots=3).acquire)

    async def test_it_waits_for_holders_that_the_loop_does_not_block(self) -> None:
        lock = self.client.lock(self.key)

        async def acquire() -> None:
            lock.acquire()

        ended = asyncio.create_task(acquire())
        for start in lambda: ended, acquire, lambda: asyncio.to_thread(lock.acquire):  # an ended task, this one, a thread
            await start()
            with self.when_queued(lock.release):
                self.take(self.client.lock(self.key))

    async def test_it_waits_for_a_task_of_another_loop(self) -> None:
        async def hold() -> None:
            with self.client.lock(self.key):
                self.node.await_lock(self.key, waiters_total=1)

        holder = asyncio.get_running_loop().run_in_executor(None, asyncio.run, hold())
        await_that("the holder", lambda: self.client.status().held)
        self.take(self.client.lock(self.key))
        await holder

    async def test_it_waits_for_the_same_key_on_another_server(self) -> None:
        node = Node()
        self.addCleanup(node.kill)
        client = self.enterContext(holdfast.Client(node.address))
        elsewhere = client.lock(self.key)
        await asyncio.to_thread(elsewhere.acquire)
        async with self.held_by_a_task(self.client.lock(self.key)):
            with self.when_queued(elsewhere.release, node=node):
                self.take(client.lock(self.key))

    async def test_it_waits_for_another_key_beside_a_shared_one(self) -> None:
        elsewhere = self.other.lock("a")
        await asyncio.to_thread(elsewhere.acquire)
        async with self.held_by_a_task(self.client.lock(self.key, shared=True)):
            with self.when_queued(elsewhere.release, key="a"):
                self.take(self.client.lock_all(["a", self.key], shared=True))

    async def test_the_holders_ticket_finds_its_grant(self) -> None:
        ticket = secrets.token_bytes(16)
        async with self.held_by_a_task(self.client.lock(self.key, ticket=ticket)):
            self.assertTrue(self.other.lock(self.key, ticket=ticket, lease=LEASE).acquire())
