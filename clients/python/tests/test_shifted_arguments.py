"""Above a decorator that adds or removes positional arguments, the key is right or the call raises."""

import contextlib
import functools
import unittest
from typing import Any

import holdfast
from nodes import NodeTest
from test_decorator import order_key, passing


class InjectingProxy:
    """Passes for the function that it wraps, as the decorators of the package wrapt do."""

    def __init__(self, function: Any) -> None:
        self.__wrapped__ = function

    @property
    def __class__(self) -> Any:
        return self.__wrapped__.__class__

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__wrapped__, name)

    def __call__(self, *args: object, **kwargs: object) -> Any:
        return self.__wrapped__("session", *args, **kwargs)


class ShiftedArguments(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.threads = self.enterContext(holdfast.Client(self.node.address))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))
        self.lock = self.threads.lock(order_key)

    def test_an_injected_argument(self) -> None:
        for key in order_key, "orders/{order_id}".format:
            lock = self.threads.lock(key)
            ship = lock(passing(lambda session, order_id, quantity=1: lock.key, "session"))
            self.assertRaises(TypeError, ship, 42, 1)
            self.assertRaises(TypeError, ship, 42, 1, retries=2)

    def test_arguments_by_name(self) -> None:
        ship = self.lock(passing(lambda session, order_id, quantity=1: self.lock.key, "session"))
        self.assertEqual(ship(order_id=42, quantity=2), "orders/42")

    async def test_a_coroutine(self) -> None:
        lock = self.tasks.lock(order_key)

        async def ship(session: str, order_id: int, quantity: int = 1) -> str:
            return lock.key

        with self.assertRaises(TypeError):
            await lock(passing(ship, "session"))(42, 1)
        self.assertEqual(await lock(passing(ship, "session"))(order_id=42), "orders/42")
        self.assertEqual(await lock(passing(ship))("session", 42, 1), "orders/42")

    def test_methods(self) -> None:
        lock = self.threads.lock(lambda self, order_id, **_: order_key(order_id))

        def in_session(method: Any, *injected: str) -> Any:
            return functools.wraps(method)(lambda *args, **kwargs: method(args[0], *injected, *args[1:], **kwargs))

        class Shop:
            ship = self.lock(in_session(lambda _, session, order_id, quantity=1: self.lock.key, "session"))
            cancel = lock(in_session(lambda self, order_id=7: lock.key))

        self.assertRaises(TypeError, Shop().ship, 42, 1)
        self.assertEqual((Shop().ship(order_id=42), Shop().cancel(42), Shop().cancel()), ("orders/42", "orders/42", "orders/7"))

    def test_a_default_is_not_taken_for_a_shifted_argument(self) -> None:
        self.assertRaises(TypeError, self.lock(passing(lambda session, order_id=None: None, "session")), 42)

    def test_a_removed_argument(self) -> None:
        def ship(order_id: int, quantity: int = 1, note: str = "") -> None:
            pass

        for_tenant = functools.wraps(ship)(lambda tenant, *args, **kwargs: ship(*args, **kwargs))
        self.assertRaises(TypeError, self.lock(for_tenant), "tenant", 42, 1)

    def test_a_wrapper_behind_a_partial_or_an_object(self) -> None:
        def ship(first: object, session: str, order_id: int, quantity: int = 1) -> None:
            pass

        wrapper = functools.wraps(ship)(lambda first, *args, **kwargs: ship(first, "session", *args, **kwargs))
        for function in functools.partial(wrapper, None), type("Job", (), {"__call__": wrapper})():
            self.assertRaises(TypeError, self.lock(function), 42, 1)

    def test_arguments_that_cannot_be_passed_by_name(self) -> None:
        with self.assertRaisesRegex(TypeError, "lock a plain function"):
            self.lock(passing(lambda session, order_id, *items: None, "session"))(42, "a", "b")
        with self.assertRaisesRegex(TypeError, "lock a plain function"):
            self.lock(passing(lambda session, order_id, quantity=1, /: None, "session"))(42, 1)
        self.assertEqual(self.lock(passing(lambda order_id, /: self.lock.key))(42), "orders/42")
        self.assertEqual(self.lock(lambda order_id, *items: self.lock.key)(42, "a", "b"), "orders/42")

    def test_a_proxy(self) -> None:
        proxy = InjectingProxy(lambda session, order_id, quantity=1: self.lock.key)
        for function in proxy, functools.partial(proxy):
            self.assertRaises(TypeError, self.lock(function), 42, 1)
        self.assertEqual(self.lock(proxy)(order_id=42), "orders/42")

    def test_a_context_manager_as_the_decorator(self) -> None:
        atomic = contextlib.contextmanager(lambda: (yield))()
        self.assertEqual(self.lock(atomic(lambda order_id, *items: self.lock.key))(42, "a", "b"), "orders/42")
        self.assertRaises(TypeError, self.lock(atomic(passing(lambda session, order_id, quantity=1: None, "session"))), 42, 1)

    def test_a_sole_argument_stays_positional(self) -> None:
        self.assertEqual(self.lock(functools.singledispatch(lambda order_id: self.lock.key))(42), "orders/42")
        ship = self.lock(functools.singledispatch(lambda order_id, quantity: self.lock.key))
        self.assertEqual(ship(42, quantity=1), "orders/42")
        lock = self.threads.lock(lambda user, **_: f"users/{user}")
        self.assertRaises(TypeError, lock(passing(lambda user, order_id=None: None, "user")), 42)

    def test_a_wrapper_without_keywords(self) -> None:
        def without_keywords(function: Any, removed: int) -> Any:
            return self.lock(functools.wraps(function)(lambda *args: function(*args[removed:])))

        self.assertEqual(without_keywords(lambda order_id, quantity: self.lock.key, 0)(42, 1), "orders/42")
        for ship in lambda order_id, quantity=1: None, lambda order_id, quantity=1, /: None:
            self.assertRaises(TypeError, without_keywords(ship, 1), "tenant", 42)

    def test_a_cache_below_the_lock(self) -> None:
        self.assertEqual(self.lock(functools.cache(lambda order_id: self.lock.key))(42), "orders/42")

    def test_a_context_manager_inside_a_decorator(self) -> None:
        def ship(session: str, order_id: int, quantity: int = 1) -> str:
            return self.lock.key

        atomic = contextlib.contextmanager(lambda: (yield))()
        in_session = self.lock(functools.wraps(ship)(atomic(passing(ship, "session"))))
        self.assertRaises(TypeError, in_session, 42, 1)
        self.assertEqual(in_session(order_id=42), "orders/42")

    def test_a_wrapper_that_takes_another_argument(self) -> None:
        def cancel(order_id: int) -> None:
            pass

        def ship(order_id: int, user: str) -> None:
            pass

        from_request = functools.wraps(cancel)(lambda request, *args, **kwargs: cancel(request["order"], *args, **kwargs))
        self.assertRaises(TypeError, self.lock(from_request), {"order": 42})
        with_user = functools.wraps(ship)(lambda token, *args: ship(*args, "user"))
        self.assertRaises(TypeError, self.lock(with_user), "token", 42)
