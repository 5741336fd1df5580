"""A list of addresses that leads to two clusters."""

import asyncio
import logging
from unittest import mock

import holdfast
from simulated import Request
from test_reconnect import NetworkTest, Server, text

A, B, C = "10.0.0.1", "10.0.0.2", "10.0.0.3"
REASON = (
    'no active node: 10.0.0.2:7620: node "n1" there and node "n1" at 10.0.0.1:7620 belong to two clusters (IDs "y" and "x"):'
    " list the addresses of one cluster only"
)


class TwoClusters(NetworkTest):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.warned = self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "warning"))
        self.first, self.second = Server("n1", "a", "x"), Server("n1", "b", "y")
        self.servers = {A: self.first, B: self.second}

    def welcome_with_nodes(self, server: Server, nodes: str) -> None:
        def welcome(request: Request) -> None:
            server.answer(request)
            request.link.write("N\0", 0, b"", text(nodes) + text(server.cluster))

        server.intercept("H", welcome, times=-1)

    async def test_a_new_client_refuses_all_calls_at_once(self) -> None:
        client, began = self.start(A, B), self.now
        for call in client.lock("jobs").acquire(), client.holders("jobs"), client.release("jobs", 7), client.ready(0.01):
            with self.assertRaises(holdfast.NoActiveError) as caught:
                await call
            self.assertEqual(str(caught.exception), REASON)
        self.assert_about(self.now - began, 0.01)
        self.assertEqual(self.first.requests("AQRE") + self.second.requests("AQRE"), [])

    async def test_a_patient_wait_warns_and_goes_on_when_either_cluster_stops(self) -> None:
        for stopped in A, B:
            with self.subTest(stopped):
                self.refusing, self.second.dials = set(), 0
                client = self.start(A, B, patient=True)
                wait = asyncio.create_task(client.lock("jobs").acquire())
                await asyncio.sleep(30)
                self.warned.assert_called_with("%s; still trying", REASON)
                self.assertFalse(wait.done())
                self.assertLess(self.second.dials, 16)
                self.refusing = {stopped}
                self.servers[stopped].cut_all()
                self.assertTrue(await asyncio.wait_for(wait, 4))
                await client.close()

    async def test_the_nodes_of_a_refused_cluster_are_not_dialled(self) -> None:
        third = self.servers[C] = Server("n3", "c", "y")
        self.welcome_with_nodes(self.second, "n3=10.0.0.3:7620#c")
        with self.assertRaises(holdfast.NoActiveError):
            await self.start(A, B).ready(10)
        self.assertEqual(third.dials, 0)

    async def test_a_silent_address_delays_the_start_only_if_the_cluster_does_not_report_it(self) -> None:
        for nodes, delay in ("n3=10.0.0.3:7620#c", 0), ("", 0.25):
            with self.subTest(nodes):
                self.welcome_with_nodes(self.first, nodes)
                began = self.now
                self.assertTrue(await self.start(A, C).lock("jobs").acquire(wait=0))
                self.assert_about(self.now - began, delay)
