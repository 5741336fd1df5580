"""Which certificates a client accepts for a name or an IP address."""

import asyncio
import itertools
import os
import ssl
import subprocess
import tempfile
import unittest
from unittest import mock

import holdfast
from test_reconnect import NetworkTest, Server

N1, N2 = "10.0.0.1", "10.0.0.2"


class TLS(NetworkTest):
    folder: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        for name, names in (("host", "DNS:n2.test"), ("locks", "DNS:locks.test"), ("ips", f"IP:{N2}")):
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

    async def test_the_name_is_verified(self) -> None:
        for server_name, presented in itertools.product(("", "locks.test"), ("host", "locks", "ips", "")):
            with self.subTest(server_name=server_name, presented=presented):
                right = "locks" if server_name else "host"
                target = self.servers[N2] = Server("n2", "b", "ours")
                target.tls = self.context(presented) if presented else None
                tls = self.context("host", ssl.PROTOCOL_TLS_CLIENT)
                async with self.start("n2.test:7620", tls=tls, tls_server_name=server_name):
                    await asyncio.sleep(1)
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
