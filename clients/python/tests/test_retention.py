"""A call that has returned does not keep its caller's context variables alive."""

from __future__ import annotations

import asyncio
import gc
import weakref
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any

import holdfast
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
                client, _ = await self.connect(features=7)
                reference = await asyncio.create_task(handle_request(call))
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
