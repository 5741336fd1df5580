"""A lease survives the failure of a node, however the client reaches the cluster."""

import asyncio
import itertools
import socket
import struct
from collections.abc import Callable
from typing import Any
from unittest import mock

import holdfast
from holdfast import _connection, _member, _wire
from simulated import LOSSLESS, NOWHERE, Link, Request, SimulatedNode, SimulatedTest

NODES = "n1=10.0.0.1:7620#a n2=10.0.0.2:7620#b n3=10.0.0.3:7620#c bad=host#d"


def text(value: str) -> bytes:
    return struct.pack(">H", len(value)) + value.encode()


class Failover(SimulatedTest):
    def start(self, addresses: list[str], route: Callable[[str], str | None], **options: Any) -> holdfast.AsyncClient:
        """Starts three nodes, of which n1 is active. `route` names the node at an address, or None if dialling hangs."""
        self.active, self.redirect = "n1", NOWHERE
        self.crashed: set[str] = set()
        self.silent: set[str] = set()
        self.instances = {"n1": "a", "n2": "b", "n3": "c"}
        self.clusters = dict.fromkeys(self.instances, "ours")
        self.lists = dict.fromkeys(self.instances, NODES)
        self.dialled: list[str] = []
        self.nodes = {name: self.node(name) for name in ("n1", "n2", "n3")}
        loop = asyncio.get_running_loop()

        async def dial(member: _member.Member, connection: _connection.Connection) -> None:
            self.dialled.append(member.address)
            name = route(member.address)
            if name is None:
                await asyncio.Future()
            elif name in self.crashed:
                raise ConnectionRefusedError
            else:
                node = self.nodes[name]
                near, far = socket.socketpair()
                await loop.connect_accepted_socket(lambda: Link(node), far)
                await loop.create_connection(lambda: connection, sock=near)
                await connection.hello()

        self.enterContext(mock.patch.object(_member.Member, "_connect", dial))
        client = holdfast.AsyncClient(addresses, **options)
        self.addAsyncCleanup(client.close)
        return client

    def node(self, name: str) -> SimulatedNode:
        node = SimulatedNode(LOSSLESS, 5000, name)
        self.addCleanup(node.cut_all)

        def hook(request: Request) -> bool:
            if name in self.silent:
                return True
            if request.op == "H":
                role, cluster = "A" if name == self.active else "S", self.clusters[name]
                SimulatedNode(LOSSLESS, 5000, name, role, self.instances[name], cluster).answer(request)
                if request.fields[-1] & _wire.LIST_NODES:
                    request.link.write("N\0", 0, b"", text(self.lists[name]) + (text(cluster) if cluster else b""))
            elif request.op in "ARE" and name != self.active:
                request.reply("M", self.redirect)
            else:
                return False
            return True

        node.hook = hook
        return node

    async def hold(self, client: holdfast.AsyncClient, lease: float) -> holdfast.AsyncLock:
        """Returns just before an extension."""
        lock = client.lock("jobs", lease=lease, auto_extend=True)
        self.assertTrue(await lock.acquire())
        await asyncio.sleep(lease / 3 - 0.005)
        return lock

    async def fail_n1(self, crash: bool) -> None:
        if crash:
            self.crashed.add("n1")
            self.nodes["n1"].cut_all()
        else:
            self.silent.add("n1")
            await asyncio.sleep(1)
        self.active = "n2"

    async def assert_kept(self, lock: holdfast.AsyncLock, seconds: float) -> None:
        await asyncio.sleep(seconds)
        self.assertTrue(lock.held)
        await lock.release()

    @staticmethod
    def direct(address: str) -> str | None:
        return {"10.0.0.1:7620": "n1", "10.0.0.2:7620": "n2", "10.0.0.3:7620": "n3"}.get(address)

    async def test_one_address(self) -> None:
        for crash in (True, False):
            with self.subTest(crash=crash):
                async with self.start(["10.0.0.1:7620"], self.direct) as client:
                    lock = await self.hold(client, 3)
                    self.assertEqual(set(self.dialled), {"10.0.0.1:7620"})
                    await self.fail_n1(crash)
                    await self.assert_kept(lock, 10)

    async def test_a_new_process_is_accepted_only_from_the_same_cluster(self) -> None:
        for reported, found in ("ours", "ours"), ("ours", "theirs"), ("ours", ""), ("", "theirs"):
            with self.subTest(reported=reported, found=found):
                client = self.start(["10.0.0.1:7620"], self.direct)
                self.clusters.update(n1=reported, n2=found)
                self.instances["n2"], self.crashed = "restarted", {"n3"}
                await client.ready()
                await self.fail_n1(crash=True)
                if reported == found:
                    self.assertTrue(await client.lock("jobs").acquire())
                else:
                    await asyncio.sleep(0.001)  # a wait that is sent before the loss is noticed goes on until its limit
                    with self.assertRaises(holdfast.NoActiveError):
                        await client.lock("jobs").acquire(wait=600)
                await client.close()

    async def test_the_node_list_of_a_stranger_is_ignored(self) -> None:
        client = self.start(["10.0.0.1:7620"], self.direct)
        await client.ready()
        self.instances["n2"], self.lists["n2"] = "other", "n2=10.0.0.2:7620#other"
        self.clusters["n2"] = "theirs"
        self.crashed.add("n3")
        await self.fail_n1(crash=True)
        await asyncio.sleep(0.001)  # a wait that is sent before the loss is noticed goes on until its limit
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock("jobs").acquire(wait=600)

    async def test_an_advertised_address_is_no_balancer(self) -> None:
        client = self.start(["10.0.0.1:7620"], self.direct)
        self.active, self.crashed = "", {"n2", "n3"}
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock("jobs").acquire(wait=600)
        self.assertLessEqual(self.dialled.count("10.0.0.1:7620"), 5)

    async def test_switchover_behind_relays(self) -> None:
        """Every address leads to the node that was active when it was dialled."""
        addresses = ["10.0.0.1:7620", "10.0.0.2:7620", "10.0.0.3:7620"]
        lock = await self.hold(self.start(addresses, lambda _: self.active), 0.9)
        self.active, self.redirect = "n2", text("10.0.0.2:7620") + text("n2")
        await self.assert_kept(lock, 10)

    async def test_a_standby_that_may_forward_is_redialled_soon(self) -> None:
        """The only listed node steps down, and its successor is out of reach."""
        client = self.start(["10.0.0.1:7620"], lambda address: self.active if address == "10.0.0.1:7620" else None)
        lock = await self.hold(client, 1.5)
        self.active, self.redirect = "n2", text("10.0.0.2:7620") + text("n2")
        await self.assert_kept(lock, 10)

    async def test_a_relayed_connection_does_not_hide_its_address(self) -> None:
        """While n1 fails, the client dials n3, which relays to n2. That connection never leads to n3."""
        client = self.start(["10.0.0.1:7620"], lambda address: {"10.0.0.1:7620": "n1", "10.0.0.3:7620": self.active}.get(address))
        self.clusters = dict.fromkeys(self.clusters, "ours")
        lock = await self.hold(client, 3)
        await self.fail_n1(crash=True)
        await asyncio.sleep(3)
        self.active, self.redirect = "n3", text("10.0.0.3:7620") + text("n3")
        await self.assert_kept(lock, 10)

    async def freeze_route(self, host: str, frozen: int) -> holdfast.AsyncClient:
        """Connects to n1 at three addresses that begin with `host`, as if the standbys forwarded, and stalls one of them."""
        client = self.start([f"{host}.{i}:7620" for i in (1, 2, 3)], lambda a: "n1" if a.startswith(host) else None)
        await client.ready()
        await asyncio.sleep(0.01)
        self.nodes["n1"].links[self.dialled.index(f"{host}.{frozen}:7620")].muted = True
        return client

    async def time_six_locks(self, client: holdfast.AsyncClient) -> float:
        began = self.now
        for i in range(6):
            self.assertTrue(await client.lock(f"jobs/{i}").acquire())
        return self.now - began

    async def test_an_acquire_follows_the_election(self) -> None:
        routes = {f"10.0.0.{i}:7620": f"n{i}" for i in (1, 2, 3)}
        for quiet_ms in range(0, 1200, 50):
            with self.subTest(quiet_ms=quiet_ms):
                client = self.start(list(routes), routes.get)
                await client.lock("held").acquire()
                await asyncio.sleep(quiet_ms / 1000)
                self.silent.add("n1")
                elected = self.now + 1
                asyncio.get_running_loop().call_at(elected, setattr, self, "active", "n2")
                self.assertTrue(await client.lock("fresh").acquire())
                self.assertLess(self.now - elected, 0.11)  # virtual time
                await client.close()

    async def test_a_frozen_relay_delays_no_request(self) -> None:
        self.assert_about(await self.time_six_locks(await self.freeze_route("10.0.0", 2)), 0)

    async def test_a_silent_route_is_left_for_another(self) -> None:
        for host, frozen in ("10.0.0", 1), ("192.0.2", 2):  # the direct route; no route is known to be direct
            with self.subTest(host):
                self.assertLess(await self.time_six_locks(await self.freeze_route(host, frozen)), 1.5)

    async def test_a_frozen_relay_behind_a_balancer_is_left(self) -> None:
        for frozen in 1, 2:
            with self.subTest(frozen):
                client = self.start(["192.0.2.100:7620"], {"192.0.2.100:7620": "n1"}.get)
                await client.ready()
                await asyncio.sleep(0.01)
                for link in self.nodes["n1"].links[:frozen]:
                    link.muted = True
                self.assertLess(await self.time_six_locks(client), 2.5)  # below the ping timeout

    async def test_a_waiter_leaves_a_frozen_relay_after_a_step_down(self) -> None:
        routes = {"192.0.2.1:7620": "n1", "192.0.2.2:7620": "n1", "192.0.2.3:7620": "n3"}
        client = self.start(list(routes), routes.get)
        await client.ready()
        await asyncio.sleep(0.01)
        as_cluster_member = self.nodes["n1"].hook
        self.nodes["n1"].intercept("A", lambda request: setattr(request.link, "muted", True))
        began, waiter = self.now, asyncio.create_task(client.lock("jobs").acquire())
        await asyncio.sleep(0.1)
        self.active, self.nodes["n1"].hook = "n3", as_cluster_member
        for link in self.nodes["n1"].links:
            if not link.muted:
                link.write("M\0", 0, b"", NOWHERE)
        self.assertTrue(await waiter)
        self.assertEqual(len(self.nodes["n3"].requests("A")), 1)
        self.assertLess(self.now - began, 1.5)

    async def test_node_returns_at_a_new_address(self) -> None:
        routes = {"10.0.0.1:7620": "n1", "10.0.0.2:7620": "n2", "10.0.0.3:7620": "n3"}
        lock = await self.hold(self.start(list(routes), routes.get), 3)
        await self.fail_n1(crash=True)
        await asyncio.sleep(5)
        routes["10.0.0.9:7620"] = routes.pop("10.0.0.1:7620")
        self.crashed.clear()
        self.active, self.redirect = "n1", text("10.0.0.9:7620") + text("n1")
        await self.assert_kept(lock, 10)

    async def test_balancer_that_notices_within_a_third_of_the_lease(self) -> None:
        routes = {"to the active": (["n1"], ["n2"]), "round robin": (["n1", "n3", "n2"], ["n3", "n2"])}
        for (crash, lease), name in itertools.product([(True, 0.36), (True, 3), (False, 3), (False, 12)], routes):
            with self.subTest(name, crash=crash, lease=lease):
                before, after = (itertools.cycle(targets) for targets in routes[name])
                noticed = float("inf")

                def route(address: str) -> str | None:
                    return next(before if self.now < noticed else after) if address == "10.0.0.100:7620" else None

                async with self.start(["10.0.0.100:7620"], route) as client:
                    lock = await self.hold(client, lease)
                    noticed = self.now + lease / 3
                    await self.fail_n1(crash)
                    await self.assert_kept(lock, 3 * lease)
