"""A decorator changes nothing but the locking, and refuses at once what it cannot lock."""

import contextlib
import contextvars
import dataclasses
import functools
import unittest
from collections.abc import AsyncIterator, Iterator
from typing import Any

import holdfast
from nodes import NodeTest, await_that


def order_key(order_id: int, **_: object) -> str:
    return f"orders/{order_id}"


def passing(function: Any, *first: object, **more: object) -> Any:
    """Wraps a function, adds arguments, and takes the keyword `retries` for itself."""

    @functools.wraps(function)
    def wrapper(*args: object, retries: int = 0, **kwargs: object) -> Any:
        return function(*first, *args, **kwargs, **more)

    return wrapper


@dataclasses.dataclass(frozen=True)
class FrozenError(Exception):
    code: int


class Decorator(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.threads = self.enterContext(holdfast.Client(self.node.address))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))

    def held(self) -> list[str]:
        return [lock["key"] for lock in self.node.ask("/v1/locks")["items"]]

    def ship(self, order_id: int, carrier: str = "post") -> list[str]:
        return self.held()

    def test_bound_methods_and_partials_that_show_the_original_signature(self) -> None:
        original = type(self).ship
        callables = {
            "partial of a bound method": functools.wraps(original)(functools.partial(self.ship)),
            "partial with self": functools.wraps(original)(functools.partial(original, self)),
            "bound wrapper": passing(original).__get__(self),
        }
        keys = order_key, "orders/{order_id}".format, lambda order_id, carrier: order_key(order_id)
        for name, function in callables.items():
            for wrapped in function, passing(function):
                with self.subTest(name, wrapped=wrapped is not function):
                    for key in keys:
                        locked = self.threads.lock(key)(wrapped)
                        self.assertEqual([locked(7, "courier"), locked(7), locked(order_id=7)], [["orders/7"]] * 3)
                    locked = self.threads.lock(lambda self, order_id, **_: f"{self.key}/{order_id}")(wrapped)
                    self.assertEqual(locked(7), [f"{self.key}/7"])

    def test_a_key_function_gets_a_bound_self_only_by_name(self) -> None:
        self.assertEqual(self.threads.lock(lambda **names: " ".join(names))(self.ship)(7), ["order_id carrier"])

    def test_the_keywords_of_a_partial(self) -> None:
        courier = functools.wraps(self.ship)(functools.partial(self.ship, carrier="courier"))
        self.assertEqual(self.threads.lock(lambda carrier, **_: carrier)(courier)(7), ["courier"])

    def test_a_partial_that_passes_the_function_to_a_runner(self) -> None:
        def run(function: Any, *args: object, **kwargs: object) -> Any:
            return function(*args, **kwargs)

        for runner in run, contextvars.copy_context().run:
            retried = functools.wraps(self.ship)(functools.partial(runner, self.ship))
            locked = self.threads.lock(lambda order_id="all", **_: order_key(order_id))(retried)
            self.assertEqual([locked(7), locked(order_id=7)], [["orders/7"]] * 2)

    def test_a_key_function_need_not_take_a_wrappers_own_parameters(self) -> None:
        def ship(*, order_id: int) -> list[str]:
            return self.held()

        @functools.wraps(ship)
        def wrapper(order_id: int, *args: object, retries: int = 0) -> list[str]:
            return ship(order_id=order_id)

        locked = self.threads.lock(lambda order_id: order_key(order_id))(wrapper)
        self.assertEqual([locked(7), locked(order_id=7)], [["orders/7"]] * 2)

    def test_a_wrapped_generator_behind_a_partial_or_an_object(self) -> None:
        def pages(*_: object) -> Iterator[None]:
            yield

        for function in functools.partial(passing(pages), 1), type("Pages", (), {"__call__": passing(pages)})():
            with self.subTest(function):
                self.assertRaises(TypeError, self.threads.lock(self.key)(function))

    def test_a_wrapper_that_declares_other_parameters(self) -> None:
        def ship(session: str, order_id: int, carrier: str = "post") -> list[str]:
            return self.held()

        @functools.wraps(ship)
        def in_session(order_id: int, carrier: str = "post") -> list[str]:
            return ship("session", order_id, carrier)

        locked = self.threads.lock(order_key)(in_session)
        self.assertEqual([locked(7), locked(7, "courier")], [["orders/7"]] * 2)

    def test_a_wrapper_that_adds_or_removes_arguments(self) -> None:
        def by_keyword(order_id: int, *, session: str) -> list[str]:
            return self.held()

        def in_front(session: str, order_id: int, count: int) -> list[str]:
            return self.held()

        lock = self.threads.lock(order_key)
        self.assertEqual(lock(passing(by_keyword, session="s"))(7), ["orders/7"])
        self.assertEqual(lock(passing(self.ship))(7, retries=2), ["orders/7"])
        self.assertEqual(lock(passing(in_front, "s"))(order_id=7, count=2), ["orders/7"])
        self.assertRaisesRegex(TypeError, "pass the key's by name", lock(passing(in_front, "s")), 7, 2)

    def test_positions_do_not_count_if_a_keyword_names_one_of_them(self) -> None:
        def ship(carrier: str, order_id: int, count: int = 1) -> list[str]:
            return self.held()

        @functools.wraps(ship)
        def by_carrier(*args: Any, carrier: str) -> list[str]:
            return ship(carrier, *args)

        locked = self.threads.lock(order_key)(by_carrier)
        self.assertRaisesRegex(TypeError, "pass the key's by name", locked, 7, 2, carrier="post")  # and not orders/2

    async def test_any_keyword_passes(self) -> None:
        async def echo(**kwargs: object) -> object:
            return kwargs

        names = dict.fromkeys(["self", "cls", "key", "func", "function", "lock", "args", "kwargs", "wait"], 1)
        for key in self.key, lambda **_: self.key:
            self.assertEqual(self.threads.lock(key)(lambda **kwargs: kwargs)(**names), names)
            self.assertEqual(await self.tasks.lock(key)(echo)(**names), names)

    async def test_above_classmethod_and_staticmethod(self) -> None:
        for key in "orders/7", order_key:

            class Shop:
                @self.threads.lock(key)
                @classmethod
                def of_class(cls, order_id: int) -> object:
                    return cls, self.held()

                @self.threads.lock(key)
                @staticmethod
                def static(order_id: int) -> object:
                    return self.held()

                @self.tasks.lock(key)
                @staticmethod
                async def awaited(order_id: int) -> object:
                    return self.held()

            for shop in Shop, Shop():
                self.assertEqual(shop.of_class(7), (Shop, ["orders/7"]))
                self.assertEqual((shop.static(7), await shop.awaited(7)), (["orders/7"], ["orders/7"]))

    async def test_exceptions_pass(self) -> None:
        def fail(error: BaseException) -> None:
            raise error

        async def fail_later(error: BaseException) -> None:
            raise error

        for key in self.key, lambda error: self.key:
            for error in FrozenError(1), StopAsyncIteration(), GeneratorExit(), holdfast.NotAcquiredError(), StopIteration(1):
                with self.subTest(repr(error), key=key):
                    with self.assertRaises(type(error)) as caught:
                        self.threads.lock(key)(fail)(error)
                    self.assertIs(caught.exception, error)
                    if not isinstance(error, StopIteration):  # no coroutine can raise it
                        with self.assertRaises(type(error)) as caught:
                            await self.tasks.lock(key)(fail_later)(error)
                        self.assertIs(caught.exception, error)

    def test_an_immutable_exception_passes_after_a_loss(self) -> None:
        lock = self.threads.lock(self.key)

        @lock
        def fail() -> None:
            self.node.ask("/v1/admin/force-release", key=self.key, token=str(lock.token), reason="a test")
            await_that("the loss", lambda: not lock.held)
            raise FrozenError(1)

        self.assertRaises(FrozenError, fail)

    def test_results_pass_untouched(self) -> None:
        class Lazy:
            def __getattribute__(self, name: str) -> object:
                raise AssertionError(f"{name} was read")

        for result in None, False, 0, Lazy():
            self.assertTrue(self.threads.lock(self.key)(lambda: result)() is result)

    def test_what_cannot_be_locked_is_refused_at_once(self) -> None:
        def pages(*_: object) -> Iterator[None]:
            yield

        async def stream(*_: object) -> AsyncIterator[None]:
            yield

        async def later(*_: object) -> None:
            pass

        classes = [type("Job", (), {name: later}) for name in ("run", "__enter__", "__call__")]
        manager = contextlib.contextmanager(pages)
        neither = [
            *classes, type("Derived", (classes[0],), {}), property(print), functools.cached_property(print), None,
            manager, functools.partial(manager), manager.__get__(self), contextlib.asynccontextmanager(stream),
            staticmethod(pages), classmethod(pages), type("Pages", (), {"__call__": pages})(),
        ]
        for function in *neither, classes[2](), staticmethod(later), classmethod(later):
            with self.subTest(function):
                self.assertRaises(TypeError, self.threads.lock(self.key), function)
        for function in *neither, print, lambda *args, **kwargs: None:
            with self.subTest(function):
                self.assertRaises(TypeError, self.tasks.lock(self.key), function)

    async def test_constructors_and_callable_objects_are_locked(self) -> None:
        held = self.held

        class Snapshot:
            def __init__(self) -> None:
                self.held = held()

        class Job:
            def __call__(self) -> list[str]:
                return held()

        class AsyncJob:
            async def __call__(self) -> list[str]:
                return held()

        lock = self.threads.lock(self.key)
        results = lock(Snapshot)().held, lock(Job())(), lock(staticmethod(held))(), await self.tasks.lock(self.key)(AsyncJob())()
        self.assertEqual(results, ([self.key],) * 4)
