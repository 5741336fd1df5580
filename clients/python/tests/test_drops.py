"""When dropped connections make a try give up."""

import asyncio

import holdfast
from simulated import Request, SimulatedNode, SimulatedTest


def cut_after(request: Request, seconds: float) -> None:
    asyncio.get_running_loop().call_later(seconds, request.link.cut)


def cut_acquires(node: SimulatedNode, delays: list[float]) -> None:
    """Cuts the connections of the next acquires, each after its delay."""
    node.intercept("A", lambda request: cut_after(request, delays.pop(0)), times=len(delays))


def crash_at_each_acquire(node: SimulatedNode) -> None:
    node.intercept("A", lambda _: node.cut_all(), times=100)


class DropsTest(SimulatedTest):
    async def test_one_crash_counts_as_one_drop(self) -> None:
        """The connections of a crashed node end one after the other, so each repeat is lost too. The acquire survives
        that, and another drop."""
        for addresses, waited in ("a", 0.001), ("a", 60), ("abc", 0.001), ("abc", 60):
            with self.subTest(addresses=addresses, waited=waited):
                client, node = await self.connect(addresses=list(addresses))
                cut_acquires(node, [waited] + [0.1] * len(node.links))
                lock = client.lock("jobs", wait=0)
                await lock.acquire()
                self.assertTrue(lock.held)

    async def test_acquire_gives_up_in_a_crash_loop(self) -> None:
        for addresses, tries in ("a", 3), ("abc", 4):
            with self.subTest(addresses=addresses):
                client, node = await self.connect(addresses=list(addresses))
                crash_at_each_acquire(node)
                with self.assertRaises(holdfast.NoActiveError):
                    await client.lock("jobs", wait=0).acquire()
                self.assertEqual(len(node.requests("A")), tries)

    async def test_acquire_gives_up_if_connections_end_in_turn(self) -> None:
        client, node = await self.connect(reconnect=0.01)
        cut_acquires(node, [0.1] * 100)
        began = self.now
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock("jobs", wait=0).acquire()
        self.assertLess(self.now - began, 0.7)

    async def test_acquire_gives_up_if_connections_overlap(self) -> None:
        """The welcome is slow, so each try uses a connection that was open at the previous drop. Every second one was
        opened after the last drop that counted."""
        client, node = await self.connect(reconnect=0.01)

        def hook(request: Request) -> bool:
            if request.op == "H":
                asyncio.get_running_loop().call_later(0.05, node.answer, request)
            elif request.op == "A" and len(node.requests("A")) < 20:
                cut_after(request, 0.1)
            else:
                return False
            return True

        node.hook = hook
        with self.assertRaises(holdfast.NoActiveError):
            await client.lock("jobs", wait=0).acquire()
        self.assertEqual(len(node.requests("A")), 5)

    async def test_each_crash_counts_as_one_drop(self) -> None:
        """Each crash ends both connections, one after the other, and the node is back only after that."""
        client, node = await self.connect(reconnect=0.01)
        hellos: list[Request] = []

        def restart() -> None:
            while hellos:
                node.answer(hellos.pop())

        def hook(request: Request) -> bool:
            tries = len(node.requests("A"))
            if request.op == "H":
                hellos.append(request)
            elif request.op == "A" and tries <= 4:
                cut_after(request, 0.1)
                if tries % 2 == 0:
                    asyncio.get_running_loop().call_later(0.15, restart)
            else:
                return False
            return True

        node.hook = hook
        self.assertTrue(await client.lock("jobs", wait=0).acquire())
