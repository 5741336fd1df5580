"""Decorators and `lead` run no body without the lock, and keep no arguments."""

import asyncio
import contextlib
import functools
import gc
import unittest
import weakref
from collections.abc import AsyncIterator, Iterator
from typing import Any

import holdfast
from nodes import NodeTest


def wrapped(function: Any, then: Any = lambda result: result) -> Any:
    return functools.wraps(function)(lambda *args: then(function(*args)))


def hidden(function: Any) -> Any:
    return lambda *args: function(*args)


def in_coroutine(function: Any) -> Any:
    @functools.wraps(function)
    async def call(*args: object) -> Any:
        return function(*args)

    return call


class Argument:
    pass


class Bodies(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.threads = self.enterContext(holdfast.Client(self.node.address))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))
        self.ran = False

    async def coroutine(self, *_: object) -> None:
        self.ran = True

    def generators(self) -> list[Any]:
        def plain(*_: object) -> Iterator[None]:
            self.ran = True
            yield

        async def asynchronous(*_: object) -> AsyncIterator[None]:
            self.ran = True
            yield

        bare = [plain, asynchronous, contextlib.contextmanager(plain), contextlib.asynccontextmanager(asynchronous)]
        return [*bare, *map(wrapped, bare), *map(hidden, bare[2:]), wrapped(plain, enumerate), wrapped(plain, contextlib.closing)]

    async def assert_nothing_ran(self) -> None:
        await asyncio.sleep(0)
        self.assertFalse(self.ran)
        self.assertEqual(self.node.ask("/v1/locks")["items"], [])

    async def test_client_refuses(self) -> None:
        coroutines = [self.coroutine, wrapped(self.coroutine), hidden(self.coroutine)]
        for function in *self.generators(), *coroutines, wrapped(self.coroutine, asyncio.ensure_future):
            with self.subTest(function):
                self.assertRaises(TypeError, lambda: self.threads.lock(self.key)(function)())
                self.assertRaises(TypeError, self.threads.lead, self.key, function)
        await self.assert_nothing_ran()

    async def test_async_client_refuses(self) -> None:
        for function in *self.generators(), *map(in_coroutine, self.generators()), in_coroutine(self.coroutine):
            with self.subTest(function):
                with self.assertRaises(TypeError):
                    await self.tasks.lock(self.key)(function)()
                with self.assertRaises(TypeError):
                    await self.tasks.lead(self.key, function)
        await self.assert_nothing_ran()

    async def test_a_body_that_runs_during_the_call_is_locked(self) -> None:
        def state() -> Iterator[str]:
            yield self.node.ask("/v1/locks")["items"][0]["key"]

        async def async_state(*_: object) -> list[str]:
            return list(state())

        guard = self.threads.lock(self.key)
        self.assertEqual(guard(wrapped(state, list))(), [self.key])
        self.assertEqual(await asyncio.to_thread(guard(wrapped(async_state, asyncio.run))), [self.key])
        self.assertEqual(await self.tasks.lock(self.key)(wrapped(async_state))(), [self.key])
        self.assertEqual(await self.tasks.lead(self.key, hidden(async_state)), [self.key])

    async def test_lazy_results_of_a_finished_body_are_returned(self) -> None:
        self.assertEqual(list(self.threads.lock(self.key)(lambda: (2 * n for n in (1, 2)))()), [2, 4])
        chunks: object = self.generators()[0]()
        stream: object = self.generators()[1]()
        self.assertIs(self.threads.lock(self.key)(lambda: chunks)(), chunks)
        self.assertIs(await self.tasks.lock(self.key)(in_coroutine(lambda: stream))(), stream)
        future = asyncio.get_running_loop().create_future()
        self.assertIs(self.threads.lock(self.key)(lambda: future)(), future)
        self.assertIs(await self.tasks.lock(self.key)(wrapped(in_coroutine(lambda: future)))(), future)

    async def test_a_finished_call_keeps_no_arguments(self) -> None:
        def body(lock: Any, ending: str, _: Argument) -> None:
            if ending == "raises":
                raise KeyError
            if ending == "lost":
                self.node.ask("/v1/admin/force-release", key=self.key, token=str(lock.token), reason="a test")
            if ending == "expired":
                while lock.held:
                    pass

        clients: list[Any] = [self.threads, self.tasks]
        for ending in "returns", "raises", "lost", "expired", "refused":
            for client in clients:
                with self.subTest(ending, client=client), contextlib.ExitStack() as stack:
                    if ending == "refused":
                        stack.enter_context(self.threads.lock(self.key))
                    short = ending == "expired"
                    wait = 0 if ending == "refused" else 30
                    guard = client.lock(self.key, wait=wait, lease=0.1 if short else 30, auto_extend=False)
                    argument = Argument()
                    reference = weakref.ref(argument)
                    with contextlib.suppress(KeyError, holdfast.HoldfastError):
                        if client is self.tasks:
                            await guard(in_coroutine(body))(guard, ending, argument)
                        else:
                            guard(body)(guard, ending, argument)
                    del argument
                    await asyncio.sleep(0)
                    gc.collect()
                    self.assertIsNone(reference())
