"""A decorator whose key is a function of the call's arguments."""

import asyncio
import inspect
import threading
import unittest

import holdfast
from holdfast import _lock
from nodes import PATIENCE, NodeTest


def order_key(order_id, **_):
    return f"orders/{order_id}"


class KeyFunction(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.threads = self.enterContext(holdfast.Client(self.node.address))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))

    def held(self):
        return [order for order in (1, 2, 3) if self.threads.locked(f"orders/{order}")]

    def test_the_key_does_not_depend_on_the_form_of_the_call(self):
        @self.threads.lock(order_key)
        def ship(note, /, order_id=3, *rest, urgent=False, **more):
            return self.held()

        self.assertEqual([ship("", 1), ship("", order_id=2, note=0), ship(""), ship("", 1, 2, urgent=True)], [[1], [2], [3], [1]])
        self.assertEqual(self.held(), [])
        self.assertEqual(str(inspect.signature(ship)), "(note, /, order_id=3, *rest, urgent=False, **more)")
        self.assertEqual(self.threads.lock(order_key)(lambda **_: self.held())(order_id=2), [2])
        self.assertEqual(self.threads.lock("orders/{n}".format)(lambda n: self.held())(2), [2])

    async def test_methods(self):
        test = self

        class Shop:
            prefix = "orders"

            @test.threads.lock(order_key)
            def ship(self, order_id):
                return test.held()

            @test.tasks.lock(lambda self, order_id: f"{self.prefix}/{order_id}")
            async def cancel(self, order_id):
                return test.held()

        self.assertEqual((Shop().ship(1), await Shop().cancel(2), self.held()), ([1], [2], []))

    def test_an_annotation_may_name_a_later_class(self):
        names = {"lock": self.threads.lock(order_key), "held": self.held}
        exec("@lock\ndef ship(order_id: Later): return held()", names)
        self.assertEqual(names["ship"](1), [1])

    def test_a_string_stays_literal(self):
        ship = self.threads.lock("orders/{order_id}")(lambda order_id: (self.threads.locked("orders/{order_id}"), self.held()))
        self.assertEqual(ship(1), (True, []))

    async def test_different_keys_run_in_parallel_and_each_reads_its_own_grant(self):
        thread_lock, task_lock = self.threads.lock(order_key), self.tasks.lock(order_key)
        barrier = threading.Barrier(4, timeout=PATIENCE)

        def report(lock):
            barrier.wait()
            self.assertEqual(lock.token, self.threads.holders(lock.key)[0].token)
            return lock.key

        @thread_lock
        def thread(order_id):
            return report(thread_lock)

        @task_lock
        async def task(order_id):
            self.assertTrue(await task_lock.locked())
            return await asyncio.to_thread(report, task_lock)

        keys = await asyncio.gather(task(1), task(2), asyncio.to_thread(thread, 3), asyncio.to_thread(thread, 4))
        self.assertEqual(keys, ["orders/1", "orders/2", "orders/3", "orders/4"])

    async def test_a_busy_key(self):
        @self.tasks.lock(order_key, wait=0)
        async def task(order_id):
            self.fail("it has run")

        with self.threads.lock("orders/1"):
            self.assertRaises(holdfast.NotAcquiredError, self.threads.lock(order_key, wait=0)(lambda order_id: None), 1)
            with self.assertRaises(holdfast.NotAcquiredError):
                await task(1)

    def test_nested_calls(self):
        lock = self.threads.lock(order_key, wait=0)

        @lock
        def ship(order_id, *others):
            held = ship(*others) if others else self.held()
            self.assertEqual((lock.key, lock.held, lock.locked()), (f"orders/{order_id}", True, True))
            return held

        self.assertEqual(ship(1, 2), [1, 2])
        self.assertRaisesRegex(RuntimeError, "'orders/1' is held already.* must run under the outer lock", ship, 1, 2, 1)
        self.assertEqual((self.held(), lock.held), ([], False))

    def test_stacked_decorators(self):
        first, second = self.threads.lock(lambda a, b: f"orders/{a}"), self.threads.lock(lambda a, b: f"orders/{b}")
        merge = first(second(lambda a, b: (first.key, second.key, self.held())))
        self.assertEqual(merge(1, 2), ("orders/1", "orders/2", [1, 2]))

    async def test_tasks_that_create_tasks_keep_no_finished_calls(self):
        @self.tasks.lock(order_key)
        async def step(order_id, left):
            return asyncio.create_task(step(order_id, left - 1)) if left else len(_lock._calls.get())

        result = await step(1, 10)
        while isinstance(result, asyncio.Task):
            result = await result
        self.assertLessEqual(result, 3)

    async def test_a_loss_cancels_the_call(self):
        lock = self.tasks.lock(order_key, lease=60)

        @lock
        async def ship(order_id):
            self.node.ask("/v1/admin/force-release", key=lock.key, token=str(lock.token), reason="a test")
            await asyncio.sleep(PATIENCE)
            self.fail("it was not cancelled")

        with self.assertRaises(holdfast.LockLostError):
            await ship(1)

    async def test_it_is_only_for_a_decorator(self):
        lock = self.threads.lock(order_key)
        for use in lock.__enter__, lock.acquire, lock.locked, lambda: self.threads.try_with_lock(order_key, print):
            self.assertRaisesRegex(TypeError, "only for a decorator", use)
        lock = self.tasks.lock(order_key)
        for use in lock.__aenter__, lock.acquire, lock.locked:
            with self.assertRaisesRegex(TypeError, "only for a decorator"):
                await use()

    def test_mistakes(self):
        def ship(order_id, note=""):
            self.fail("it has run")

        for key in (lambda order, **_: ""), (lambda order_id: ""):
            self.assertRaisesRegex(TypeError, r"^key: .*\(order_id, note\) by name", self.threads.lock(key), ship)
        self.assertRaisesRegex(ValueError, "^lease", self.threads.lock, order_key, lease=0)
        locked = self.threads.lock(lambda order_id, **_: order_id)(ship)
        self.assertRaisesRegex(TypeError, "^key: NoneType", locked, None)
        self.assertRaisesRegex(ValueError, "^key: 0 bytes", locked, "")
        self.assertRaisesRegex(TypeError, "order_id", locked)
