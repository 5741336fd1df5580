"""Errors name the holder of a busy key, the cause of an outage, and the option that extends a lease."""

import asyncio
import itertools

import holdfast
from simulated import NOWHERE, Request, WatchedTest
from test_reconnect import NetworkTest, Server


def text(value: str) -> bytes:
    return len(value.encode()).to_bytes(2) + value.encode()


class Messages(WatchedTest):
    async def failure(self) -> holdfast.HoldfastError:
        with self.assertRaises(holdfast.HoldfastError) as caught:
            async with self.lock:
                self.fail("granted")
        return caught.exception

    async def test_a_busy_key(self) -> None:
        reasons = {0: "taken", 2: "not granted within 2 s"}
        holders = {text("é's"): ' (holder: "é\'s")', text(""): "", b"": "", b"\0": "", b"\0\x09cut": ""}
        for wait, fields in itertools.product(reasons, holders):
            with self.subTest(wait=wait, fields=fields):
                node = await self.watch(wait=wait)
                node.intercept("A", lambda request: request.reply("T", fields))
                error = await self.failure()
                self.assertEqual((str(error), error.__cause__), (f"'jobs' not acquired: {reasons[wait]}{holders[fields]}", None))

    async def test_a_silent_node(self) -> None:
        node = await self.watch(wait=1)
        node.intercept("A")
        self.assertRegex(str(await self.failure()), r"within 1 s: no active node: 127\.0\.0\.1:7620: no response$")

    async def test_an_outage_has_the_latest_reason(self) -> None:
        def redirect(request: Request) -> bool:
            if request.op in "AR":
                request.reply("M", NOWHERE + fields)
            return request.op in "AR"

        reasons = {
            b"\0" + text("no quorum"): "no quorum", b"\1" + text("a full disk"): "a full disk",
            b"": "a standby", b"\0\0\x09": "a standby",
        }
        for wait in 0, 1:
            node = await self.watch(wait=wait)
            node.hook = redirect
            for fields, reason in reasons.items():
                with self.subTest(wait=wait, fields=fields):
                    self.assertRegex(str(await self.failure()), rf"no active node: 127\.0\.0\.1:7620: {reason}$")

    async def test_a_pushed_reason_counts_until_the_node_serves(self) -> None:
        node = await self.watch(wait=0)
        for link in node.links:
            link.write("M\0", 0, b"", NOWHERE + b"\0" + text("no quorum"))
        await asyncio.sleep(0.01)
        self.assertIn("no quorum", self.client._start().roster.tried())
        node.hook = lambda request: request.op == "R" and request.key == b"jobs"
        self.assertTrue(await self.lock.acquire())
        with self.assertRaisesRegex(holdfast.NoActiveError, "has not answered$"):
            await self.lock.release()

    async def test_only_an_expiry_without_auto_extend_gets_the_advice(self) -> None:
        for auto_extend, push in itertools.product((False, True), ("", "X", "F")):
            with self.subTest(auto_extend=auto_extend, push=push):
                node = await self.hold(lease=3, auto_extend=auto_extend)
                node.intercept("E", times=100)
                if push:
                    node.links[0].push_loss(1, push)
                await asyncio.sleep(4)
                with self.assertRaises(holdfast.LockLostError) as caught:
                    await self.lock.release()
                self.assertEqual("use auto_extend=True" in str(caught.exception), not auto_extend and push != "F")
                self.assertNotIn("auto_extend", caught.exception.reason)


class Redirects(NetworkTest):
    async def test_a_discovered_node_gives_its_reason(self) -> None:
        target = Server("n2", "b", "ours")
        self.servers = {"10.0.0.1": Server("n1", "a", "ours", "n2.test:7620"), "10.0.0.2": target}
        lock = self.start("n1.test:7620").lock("jobs")
        self.assertTrue(await lock.acquire())
        self.servers["10.0.0.1"].redirect = ""
        target.intercept("R", lambda request: request.reply("M", NOWHERE + b"\0" + text("no quorum")), times=1000)
        with self.assertRaisesRegex(holdfast.NoActiveError, "n2.test:7620: no quorum"):
            await lock.release()

    async def test_a_standalone_node_is_refused_if_a_cluster_leads_to_it(self) -> None:
        target = Server("n2", "b", "")
        self.servers = {"10.0.0.1": Server("n1", "a", "ours", "n2.test:7620"), "10.0.0.2": target}
        with self.assertRaisesRegex(holdfast.NoActiveError, "standalone"):
            await self.start("n1.test:7620").lock("a").acquire()
        with self.assertRaisesRegex(holdfast.NoActiveError, "node n2 has no peers"):
            await self.start("n1.test:7620", "n2.test:7620").lock("b").acquire()
        self.servers["10.0.0.1"].cluster = ""
        self.assertTrue(await self.start("n1.test:7620").lock("c").acquire())
