"""try_with_lock of both clients against a real node."""

import asyncio
import contextlib
import functools
import inspect
import math
import subprocess
import sys
import unittest
from collections.abc import AsyncIterator, Iterator
from typing import Any
from unittest import mock

import holdfast
from holdfast.testing import Server
from nodes import PATIENCE, SERVER, NodeTest


def generator(_: object) -> Iterator[None]:
    yield


async def async_generator(_: object) -> AsyncIterator[None]:
    yield


async def coroutine(_: object) -> None:
    pass


class AsyncJob:
    async def __call__(self, _: object) -> None:
        pass


class AtANode(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.threads = self.enterContext(holdfast.Client(self.node.address))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))
        self.clients: list[Any] = [self.threads, self.tasks]

    async def call(self, client: Any, work: object, **options: Any) -> Any:
        result = client.try_with_lock(self.key, work, **options)
        return await result if client is self.tasks else result

    async def test_every_option_of_lock_is_passed_on(self) -> None:
        for client in self.clients:
            names = inspect.signature(client.lock).parameters.keys() - {"key", "auto_extend"}
            options = {name: object() for name in names}
            with mock.patch.object(client, "lock", side_effect=LookupError) as lock, self.assertRaises(LookupError):
                await self.call(client, print, **options)
            lock.assert_called_once_with(self.key, auto_extend=True, **options)

    async def test_done_and_busy(self) -> None:
        for client in self.clients:
            result = await self.call(client, lambda _: self.threads.holders(self.key), slots=3, weight=2, value="v", lease=600)
            (holder,) = result.get()
            self.assertEqual((holder.value, holder.slot_numbers, holder.remaining > 500), ("v", (0, 1), True))
            with self.threads.lock(self.key, wait=0):
                self.assertEqual((await self.call(client, self.fail)).outcome, "busy")

    async def test_refusals_before_the_acquire(self) -> None:
        self.enterContext(self.threads.lock(self.key))  # an acquire would return "busy"
        invalid: list[dict[str, Any]] = [{"hold_at_least": -1}, {"hold_at_least": math.nan}, {"bound": True}, {"max_hold": 59}]
        for client in self.clients:
            for options in invalid:
                with self.assertRaisesRegex(ValueError, "^hold_at_least"):
                    await self.call(client, self.fail, **{"hold_at_least": 60, **options})
            for work in generator, async_generator, functools.partial(generator), None:
                with self.assertRaisesRegex(TypeError, "would run after|must be a function"):
                    await self.call(client, work)
            self.assertRaisesRegex(TypeError, "hold_at_least", client.lock, self.key, hold_at_least=60)
        for job in coroutine, AsyncJob(), functools.partial(AsyncJob()):
            self.assertRaisesRegex(TypeError, "AsyncClient", self.threads.try_with_lock, self.key, job)

    async def test_refusals_after_the_acquire_free_the_key(self) -> None:
        for client in self.clients:
            hidden: list[Any] = [generator, async_generator, contextlib.contextmanager(generator)]
            if client is self.threads:
                hidden += [coroutine, lambda _: asyncio.Future()]
            for work in hidden:
                with self.assertRaisesRegex(TypeError, "would run after"):
                    await self.call(client, lambda lock: work(lock))
            with self.assertRaisesRegex(holdfast.ServerError, "lease"):
                await self.call(client, self.fail, hold_at_least=86_401, max_hold=math.inf)
            self.assertFalse(self.threads.locked(self.key))

    def test_a_close_between_the_grant_and_the_work_is_raised(self) -> None:
        enter = holdfast.Lock.__enter__

        def enter_and_close(lock: holdfast.Lock) -> None:
            enter(lock)
            self.threads.close()

        with mock.patch.object(holdfast.Lock, "__enter__", enter_and_close):
            self.assertRaises(holdfast.ClosedError, self.threads.try_with_lock, self.key, self.fail)

    def test_a_job_that_raises_runs_on_one_of_three_hosts(self) -> None:
        for error in LookupError, KeyboardInterrupt, SystemExit:
            job = mock.Mock(side_effect=error)
            for _ in range(3):
                with holdfast.Client(self.node.address) as host, contextlib.suppress(error):
                    host.try_with_lock(self.key + error.__name__, job, hold_at_least=600)
            job.assert_called_once()

    def test_the_least_hold_survives_the_process(self) -> None:
        for end in "os._exit", "sys.exit":
            program = f"""if True:
                import holdfast, os, sys
                def job(lock):
                    for lease in 3, None, 4:
                        lock.extend(lease)
                    {end}(7)
                holdfast.Client({self.node.address!r}).try_with_lock({end!r}, job, lease=3, hold_at_least=600)
            """
            self.assertEqual(subprocess.call([sys.executable, "-c", program], timeout=PATIENCE), 7)
            self.assertGreater(self.threads.holders(end)[0].remaining, 500)

    def test_the_release_of_the_work_overrides_the_least_hold(self) -> None:
        self.threads.try_with_lock(self.key, holdfast.Lock.release, hold_at_least=600).get()
        self.assertFalse(self.threads.locked(self.key))
        with self.assertRaisesRegex(holdfast.ServerError, "lease"):
            self.threads.try_with_lock(self.key, lambda lock: lock.release_after(86_401), hold_at_least=600)
        self.assertTrue(self.threads.locked(self.key))


class Faults(unittest.TestCase):
    def test_the_outcomes_of_a_thread(self) -> None:
        self.enterContext(mock.patch.dict("os.environ", HOLDFASTD=SERVER))
        with Server() as server, self.assertLogs("holdfast", "WARNING"):
            client = server.client()
            results = [
                client.try_with_lock("expired", lambda lock: server.expire(lock.key)),
                client.try_with_lock("closed", lambda _: client.close()),
                server.client(release_retry=0.1).try_with_lock("not released", lambda _: server.start_outage()),
                server.client(patient=True).try_with_lock("down", lambda _: None),
            ]
        self.assertEqual([result.outcome for result in results], ["lost", "lost", "done", "unavailable"])
