"""Pools, against a real node. The conformance suite covers retries and old nodes."""

import asyncio
import json
import unittest
import urllib.request
from collections.abc import Callable
from typing import Any

import holdfast
from nodes import PATIENCE, NodeTest


class Pools(NodeTest, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        body = json.dumps({"key": self.key, "resources": ["a1", "b1"]}).encode()
        request = urllib.request.Request(f"http://{self.node.http}/v1/pool/add", body, {"Content-Type": "application/json"})
        urllib.request.urlopen(request, timeout=PATIENCE).close()
        self.client = self.enterContext(holdfast.Client(self.node.address))
        self.tasks = await self.enterAsyncContext(holdfast.AsyncClient(self.node.address))

    def test_one_client_holds_several_resources(self) -> None:
        with self.client.lock(self.key, resource="b*", owner="job") as b, self.client.lock(self.key, resource="*") as a:
            self.assertEqual((b.resource, a.resource, a.slot), ("b1", "a1", None))
            self.assertEqual([holder.resource for holder in self.client.holders(self.key)], ["b1", "a1"])
        with self.client.lock(self.key + " plain") as plain:
            self.assertIsNone(plain.resource)

    def test_a_disabled_resource_is_granted_after_enable(self) -> None:
        self.client.disable(self.key, "a1", "new battery")
        result = self.client.try_with_lock(self.key, lambda lock: lock.resource, resource="a*")
        self.assertEqual(result.outcome, "busy")
        self.assertIn('resource "a1" is disabled: new battery', str(result.error))
        self.client.enable(self.key, "a1")
        result = self.client.try_with_lock(self.key, lambda lock: lock.resource, resource="a1", hold_at_least=1)
        self.assertEqual(result.get(), "a1")

    async def test_a_nested_wait_is_refused_only_for_its_own_resource(self) -> None:
        async with self.tasks.lock(self.key, resource="a*") as outer:
            with self.assertRaisesRegex(RuntimeError, "not reentrant"):
                await self.tasks.lock(self.key, resource="a1").acquire()
            for pattern in ("b1", "*"):
                await self.tasks.disable(self.key, "b1", "so that the call has to wait")
                enabled = asyncio.create_task(asyncio.to_thread(self.enable_for_a_waiter))
                async with self.tasks.lock(self.key, resource=pattern) as inner:
                    self.assertEqual((outer.resource, inner.resource), ("a1", "b1"))
                await enabled

    async def test_a_blocking_wait_is_refused_only_for_the_resource_of_another_task(self) -> None:
        async def hold() -> None:
            await self.tasks.lock(self.key, resource="a1", lease=10).acquire()

        await asyncio.create_task(hold())
        self.assertRaisesRegex(RuntimeError, "another task", self.client.lock(self.key, resource="a1").acquire)
        await self.tasks.disable(self.key, "b1", "so that the call has to wait")
        enabled = asyncio.get_running_loop().run_in_executor(None, self.enable_for_a_waiter)
        with self.client.lock(self.key, resource="*") as lock:
            self.assertEqual(lock.resource, "b1")
        await enabled

    def enable_for_a_waiter(self) -> None:
        self.node.await_lock(self.key, waiters_total=1)
        self.client.enable(self.key, "b1")

    def test_refusals_of_the_node(self) -> None:
        self.assertRaisesRegex(holdfast.MismatchError, "pool", self.client.lock(self.key).acquire)
        self.assertRaisesRegex(holdfast.ServerError, "a1", self.client.lock(self.key, resource="c*").acquire)
        self.assertRaisesRegex(holdfast.MismatchError, "pool", self.client.enable, self.key + " plain", "a1")

    def test_bad_arguments(self) -> None:
        def lock(**options: Any) -> Callable[[], object]:
            return lambda: self.client.lock(self.key, **({"resource": "*"} | options))

        cases: list[tuple[str, Callable[[], object]]] = [
            ("resource: 0 bytes", lock(resource="")),
            ("resource: 129 bytes", lock(resource="a" * 129 + "*")),
            ("cannot contain", lock(resource="*1")),
            ("not together with slots", lock(slots=2)),
            ("not together with slots", lock(shared=True)),
            ("not together with slots", lock(resize=True)),
            ("not together with slots", lock(on_contended=print)),
            ("not together with a wildcard", lambda: self.client.try_with_lock(self.key, print, resource="a*", hold_at_least=1)),
            ("reason: 0 bytes", lambda: self.client.disable(self.key, "a1", "")),
            ("cannot contain", lambda: self.client.enable(self.key, "a*")),
        ]
        for message, call in cases:
            self.assertRaisesRegex(ValueError, message, call)
