"""A call that has returned does not keep its caller's context variables alive."""

import asyncio
import gc
import unittest
import weakref
from collections.abc import Awaitable, Callable
from contextvars import Context, ContextVar
from typing import Any
from unittest import mock

import holdfast
from holdfast._member import Member
from simulated import SimulatedTest


class RequestData:
    pass


current: ContextVar[RequestData] = ContextVar("request")


async def work(_: object) -> None:
    await asyncio.sleep(0.5)  # long enough for the lock's timer to reach the event loop


async def release(client: holdfast.AsyncClient, after: float = 0, **options: Any) -> None:
    lock = client.lock("jobs", **options)
    await lock.acquire()
    await work(lock)
    await lock.release_after(after)


class Retention(SimulatedTest):
    async def test_timers_keep_no_context(self) -> None:
        calls: dict[str, Callable[[], Awaitable[object]]] = {
            "release": lambda: release(client),
            "bound": lambda: release(client, bound=True),
            "delayed release": lambda: release(client, after=600),
            "minimum hold": lambda: client.try_with_lock("jobs", work, hold_at_least=600),
        }

        async def handle_request(call: Callable[[], Awaitable[object]]) -> weakref.ref[RequestData]:
            current.set(RequestData())
            await call()
            return weakref.ref(current.get())

        for name, call in calls.items():
            with self.subTest(name):
                client, _ = await self.connect()
                reference = await asyncio.create_task(handle_request(call))
                await asyncio.sleep(2)
                gc.collect()
                self.assertIsNone(reference())

    async def test_connections_keep_no_context_of_the_first_call(self) -> None:
        await self.connect()
        client = await asyncio.to_thread(holdfast.AsyncClient)  # without an event loop, as in a module: it connects on first use
        self.addAsyncCleanup(client.close)

        async def handle_request() -> weakref.ref[RequestData]:
            current.set(RequestData())
            await release(client)
            return weakref.ref(current.get())

        reference = await asyncio.create_task(handle_request())
        await asyncio.sleep(2)
        gc.collect()
        self.assertIsNone(reference())

    async def test_a_connection_does_not_keep_a_released_lock(self) -> None:
        client, _ = await self.connect()
        async with client.lock("jobs", on_contended=lambda _: None) as lock:
            reference = weakref.ref(lock)
        del lock
        await asyncio.sleep(2)
        gc.collect()
        self.assertIsNone(reference())

    async def test_expiry_is_reported_in_the_context_of_the_acquire(self) -> None:
        client, _ = await self.connect()
        seen: list[RequestData | None] = []
        current.set(RequestData())
        await client.lock("jobs", lease=1, on_lost=lambda _: seen.append(current.get(None))).acquire()
        await asyncio.sleep(2)
        self.assertEqual(seen, [current.get()])


class ThreadRetention(unittest.TestCase):
    def test_thread_keeps_no_context_of_the_first_call(self) -> None:
        """In free-threaded Python, a thread inherits the context of its starter."""
        self.enterContext(mock.patch.object(Member, "run", mock.AsyncMock()))
        client = holdfast.Client()
        self.addCleanup(client.close)

        def handle_request() -> weakref.ref[RequestData]:
            current.set(RequestData())
            client.status()
            return weakref.ref(current.get())

        reference = Context().run(handle_request)
        gc.collect()
        self.assertIsNone(reference())
