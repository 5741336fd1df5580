"""Which connections a client keeps when a name moves, and which certificates it accepts then."""

import asyncio
import itertools
import os
import ssl
import subprocess
import tempfile
import unittest
from typing import Any
from unittest import mock

import holdfast
from test_reconnect import NetworkTest, Server

ACTIVE, STANDBY = None, ""  # as a Server's redirect
N1, N2, N9 = "10.0.0.1", "10.0.0.2", "10.0.0.9"
SLOW = 6  # a lookup that outlasts every dial by name


class RelocationTest(NetworkTest):
    """n2 is active, and n1 redirects to it."""

    async def begin(
        self, configured: str = "n2", cluster: str = "ours", server_tls: ssl.SSLContext | None = None, **options: Any
    ) -> None:
        if self._client is not None:
            await self._client.close()
        self.servers = {N1: Server("n1", "a", cluster, "n2.test:7620"), N2: Server("n2", "b", cluster)}
        self.servers[N2].tls = server_tls
        self.names, self.lookup_time = {"n1.test": N1, "n2.test": N2}, 0
        self.client = self._client = self.start(*(f"{name}.test:7620" for name in configured.split()), **options)
        await self.client.ready(5)
        await asyncio.sleep(2)

    def move(self, ips: str, old: str = N2) -> None:
        self.names[f"{self.servers[old].name}.test"], self.lookup_time = ips, SLOW
        self.servers[old].cut_all()

    async def assert_connected(self, wanted: str) -> None:
        await asyncio.sleep(40)
        found = [node.name for node in self.servers.values() if any(not link._transport.is_closing() for link in node.links)]
        self.assertEqual(" ".join(found), wanted)


class Relocation(RelocationTest):
    async def test_which_connections_end(self) -> None:
        for name, configured, moved, ours, theirs, role, wanted in (
            ("active to a standby of its cluster", "n2", N2, "ours", "ours", STANDBY, "n2"),
            ("active to a starting node", "n2", N2, "ours", "", STANDBY, "n2"),
            ("standalone to a starting node", "n2", N2, "", "", STANDBY, "n2"),
            ("standalone to standalone", "n2", N2, "", "", ACTIVE, "n9"),
            ("active to an active of its cluster", "n2", N2, "ours", "ours", ACTIVE, "n9"),
            ("active to a standby of another cluster", "n2", N2, "ours", "theirs", STANDBY, "n9"),
            ("standby to a standby of its cluster", "n1", N1, "ours", "ours", STANDBY, "n2 n9"),
            ("standby to a starting node", "n1", N1, "ours", "", STANDBY, "n1 n2"),
            ("standby to another cluster", "n1", N1, "ours", "theirs", ACTIVE, "n9"),
            ("standby to a standby of another cluster", "n1", N1, "ours", "theirs", STANDBY, "n9"),
            ("one of two configured names", "n1 n2", N1, "ours", "theirs", STANDBY, "n2 n9"),
            ("a redirect's name within its cluster", "n1", N2, "ours", "ours", ACTIVE, "n1 n9"),
            ("a redirect's name to another cluster", "n1", N2, "ours", "theirs", ACTIVE, "n1 n2"),
        ):
            with self.subTest(name):
                await self.begin(configured, ours)
                self.servers[N9] = Server("n9", "c", theirs, role)
                self.move(N9, moved)
                await self.client.lock("jobs", lease=600).acquire(wait=0)
                await self.assert_connected(wanted)
                if moved == N1:
                    self.assertEqual(len(self.servers[N2].links), 1)
                await self.client.close()
                await self.assert_connected("")

    async def test_the_latest_lookup_that_succeeded_counts(self) -> None:
        for name, first, later, wanted in (
            ("before an outage", N9, "", "n9"),
            ("moved twice", "10.0.0.7", N9, "n9"),
            ("moved on", N9, "10.0.0.7", "n2"),
            ("moved back", N9, N2, "n2"),
            ("confirmed", N2, N9, "n2"),
            ("behind an address that hangs", "", f"10.0.0.7 {N9}", "n9"),
            ("behind a standby", "", f"{N1} {N9}", "n9"),
        ):
            with self.subTest(name):
                await self.begin()
                self.move(first)
                await self.assert_connected("n2")
                self.names["n2.test"] = later
                await self.assert_connected("n2")
                self.servers[N9] = Server("n9", "c", "theirs")
                await self.assert_connected(wanted)

    async def test_the_new_address_is_remembered(self) -> None:
        await self.begin()
        self.servers[N9] = Server("n9", "c", "theirs")
        self.move(N9)
        await self.assert_connected("n9")
        self.assertEqual(len(self.servers[N9].links), 2)
        self.names = {}
        self.servers[N9].cut_all()
        await self.assert_connected("n9")

    async def test_each_redial_uses_a_new_lookup(self) -> None:
        await self.begin()
        self.servers[N9] = Server("n9", "c", "theirs")
        for ip, wanted in ((N2, "n2"), ("10.0.0.7", ""), (N9, "n9"), (N2, "n2")):
            self.names["n2.test"] = ip
            for server in self.servers.values():
                server.cut_all()
            await self.assert_connected(wanted)

    async def test_a_failed_lookup_is_repeated_while_the_last_address_is_down(self) -> None:
        await self.begin()
        self.names, self.refusing = {}, {N2}
        self.servers[N2].cut_all()
        await self.assert_connected("")
        self.names["n2.test"], self.servers[N9] = N9, Server("n9", "c", "theirs")
        await self.assert_connected("n9")

    async def test_a_connection_that_is_already_at_the_new_address_stays(self) -> None:
        await self.begin()
        self.names["n2.test"], self.servers[N9] = N9, Server("n9", "c", "theirs")
        for link, lookup_time in zip(self.servers[N2].links, (SLOW, 0)):
            self.lookup_time = lookup_time
            link.cut()
            await asyncio.sleep(2)
        await self.assert_connected("n9")
        self.assertEqual(len(self.servers[N9].links), 2)

    async def test_a_configured_address_that_is_down_stays(self) -> None:
        await self.begin("n1 n2")
        self.refusing, self.servers[N9] = {N1}, Server("n9", "c", "theirs")
        self.servers[N1].cut_all()
        self.move(N9)
        await self.assert_connected("n9")
        self.refusing = set()
        await self.assert_connected("n1 n9")

    async def test_it_retries_at_the_reconnect_interval_until_it_is_closed(self) -> None:
        await self.begin()
        self.move(N1)
        await asyncio.sleep(2)
        self.lookup_time = 0
        await asyncio.sleep(60)
        await self.client.close()
        await asyncio.sleep(60)
        self.assertIn(len(self.servers[N1].links), range(30, 51))  # of two connections

    async def test_a_waiter_moves_and_ends_the_old_lock(self) -> None:
        await self.begin()
        first = self.client.lock("jobs", lease=600)
        await first.acquire()
        self.servers[N2].intercept("A", times=100)
        self.servers[N9] = Server("n9", "c", "theirs")
        asyncio.get_running_loop().call_later(1, self.move, N9)
        async with self.client.lock("jobs"):
            self.assertFalse(first.held)


class TLS(RelocationTest):
    folder: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        for name, names in (("host", "DNS:n2.test"), ("locks", "DNS:locks.test"), ("ips", f"IP:{N2},IP:{N9}")):
            command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
            command += f" -subj /CN={name} -addext subjectAltName={names} -keyout {name}.key -out {name}.crt"
            subprocess.run(command.split(), cwd=cls.folder, check=True, capture_output=True)

    def context(self, name: str, protocol: int = ssl.PROTOCOL_TLS_SERVER) -> ssl.SSLContext:
        """Returns a context for mutual TLS that presents one certificate and trusts all."""
        context = ssl.SSLContext(protocol)
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_cert_chain(f"{self.folder}/{name}.crt", f"{self.folder}/{name}.key")
        for trusted in ("host", "locks", "ips"):
            context.load_verify_locations(f"{self.folder}/{trusted}.crt")
        return context

    async def test_the_name_is_verified_at_the_last_address_and_at_a_new_one(self) -> None:
        for ip, server_name, presented in itertools.product((N2, N9), ("", "locks.test"), ("host", "locks", "ips", "")):
            with self.subTest(ip=ip, server_name=server_name, presented=presented):
                right = "locks" if server_name else "host"
                tls = self.context("host", ssl.PROTOCOL_TLS_CLIENT)
                await self.begin(server_tls=self.context(right), tls=tls, tls_server_name=server_name)
                self.move(ip)
                target = self.servers[ip] = Server("n9", "c", "ours")
                target.tls = self.context(presented) if presented else None
                await asyncio.sleep(SLOW + 3)
                self.assertGreater(target.dials, 0)
                self.assertEqual(bool(target.requests("H")), presented == right)

    async def test_each_variable_alone_keeps_the_hello_from_a_plain_or_unverified_server(self) -> None:
        cert, key = f"{self.folder}/host.crt", f"{self.folder}/host.key"
        cases = [{"TLS": "true"}, {"TLS_CA": cert}, {"TLS_CERT": cert, "TLS_KEY": key}, {"TLS_SERVER_NAME": "n2.test"}]
        cases.append({})  # without any, the plain server gets the hello
        for variables in cases:
            for switch in ("", "false"):
                with self.subTest(variables=variables, switch=switch):
                    plain, unverified = Server("n1", "a", ""), Server("n2", "b", "")
                    unverified.tls = self.context("host")  # in the name of n2, but dialled by its IP address
                    unverified.tls.verify_mode = ssl.CERT_NONE
                    self.servers = {N1: plain, N2: unverified}
                    settings = {"ADDRS": f"{N1},{N2}", "TLS": switch} | variables
                    environment = {f"HOLDFAST_{name}": value for name, value in settings.items()}
                    with mock.patch.dict(os.environ, environment, clear=True):
                        client = holdfast.AsyncClient.from_env()
                    async with client:
                        await asyncio.sleep(1)
                    self.assertTrue(plain.dials and unverified.dials)
                    self.assertEqual((bool(plain.requests("H")), unverified.requests("H")), (not variables, []))


if __name__ == "__main__":
    unittest.main()
