"""A slow name lookup delays a connection, and never prevents it."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from unittest import mock

import holdfast
from holdfast import _member
from simulated import NOWHERE, Request
from test_holders_faults import page
from test_reconnect import NetworkTest, Server

CALLS: dict[str, Callable[[holdfast.AsyncClient], Awaitable[object]]] = {
    "try": lambda client: client.lock("jobs").acquire(wait=0),
    "wait": lambda client: client.lock("jobs").acquire(),
    "holders": lambda client: client.holders("jobs"),
    "release": lambda client: client.release("jobs", 7),
    "extend": lambda client: client.extend("jobs", 7),
    "ready": lambda client: client.ready(),
}


class Node(Server):
    """Also answers who holds a key."""

    def answer(self, request: Request) -> None:
        if request.op == "Q" and self.redirect is None:
            request.reply("Q", page(1))
        elif request.op == "Q":
            request.reply("M", NOWHERE)
        else:
            super().answer(request)


class SlowLookups(NetworkTest):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "disabled", True))
        self.node = self.servers["10.0.0.1"] = Node("n1", "a", "ours")

    async def test_a_first_call_waits_for_the_lookup_and_the_hello(self) -> None:
        self.lookup_time = 25
        for name, call in CALLS.items():
            with self.subTest(name):
                self.node.delay("H", 4, times=-1)
                began = self.now
                await call(self.start("n1.test"))
                self.assert_about(self.now - began, 29)

    async def test_a_connected_standby_does_not_end_the_wait_for_another_name(self) -> None:
        self.lookup_time = 25
        self.servers["10.0.0.2"] = Node("n2", "b", "ours", redirect="")
        for name, call in CALLS.items():
            with self.subTest(name):
                await call(self.start("10.0.0.2", "n1.test"))

    async def test_the_limit_for_an_election_starts_after_the_lookup(self) -> None:
        self.lookup_time = 25
        for name, call in CALLS.items():
            with self.subTest(name):
                self.node.redirect = ""
                asyncio.get_running_loop().call_later(29, setattr, self.node, "redirect", None)
                await call(self.start("n1.test"))

    async def test_lookups_have_a_limit_and_do_not_add_up(self) -> None:
        self.lookup_time = 1000
        for name in "try", "holders", "release":
            with self.subTest(name):
                began = self.now
                with self.assertRaisesRegex(holdfast.NoActiveError, "n2.test:7620: the name lookup took more than 30 s"):
                    await CALLS[name](self.start("n1.test", "n2.test"))
                self.assert_about(self.now - began, 30)

    async def test_the_callers_timeout_ends_the_wait(self) -> None:
        self.lookup_time, began = 25, self.now
        with self.assertRaises(holdfast.NoActiveError):
            await self.start("n1.test").ready(1)
        self.assert_about(self.now - began, 1)

    async def test_closing_ends_the_wait(self) -> None:
        self.lookup_time, began = 25, self.now
        client = self.start("n1.test")
        release = asyncio.create_task(client.release("jobs", 7))
        await asyncio.sleep(6)
        await client.close()
        self.assertIsInstance(release.exception(), holdfast.ClosedError)
        self.assert_about(self.now - began, 6)

    async def test_a_holder_survives_a_restart(self) -> None:
        async with self.start("n1.test").lock("jobs") as lock:
            await asyncio.sleep(9)
            self.lookup_time, self.refusing = 5.2, {"10.0.0.1"}
            self.node.cut_all()
            await asyncio.sleep(8)
            self.refusing = set()
            await asyncio.sleep(60)
            self.assertTrue(lock.held)

    async def test_lookups_do_not_pile_up(self) -> None:
        client = self.start("n1.test")
        await client.ready()
        with mock.patch.object(_member, "resolve", side_effect=_member.resolve) as resolve:
            self.lookup_time, began = 1000, self.now
            self.node.cut_all()
            while self.now - began < 29:
                with self.assertRaises(holdfast.NoActiveError):
                    await client.lock("jobs").acquire(wait=0)
        self.assertEqual(resolve.call_count, _member.MAX_ATTEMPTS + 1)  # and the second connection's
