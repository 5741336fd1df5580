"""An auth token turns TLS on, except for loopback addresses."""

import socket
import subprocess
import tempfile
import threading
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import holdfast
from nodes import PATIENCE, Node
from test_environment import SECRET, config, environment

NAME = "locks.test"


class Decision(unittest.TestCase):
    def test_only_a_literal_loopback_address_is_exempt(self) -> None:
        found = holdfast.Client("127.0.0.1", auth_token=SECRET)._config  # nodes may report the other addresses
        for host in "127.0.0.1", "127.9.8.7", "[::1]", "[::ffff:127.0.0.1]", "localhost", "LocalHost":
            self.assertIsNone(found.tls_for(f"{host}:1"), host)
        for host in "192.0.2.1", "0.0.0.0", "[::]", "[::ffff:192.0.2.1]", "n1", "127.0.0.1.test", "a.localhost", "127.1":
            self.assertIsNotNone(found.tls_for(f"{host}:1"), host)

    def test_settings(self) -> None:
        cases = [  # whether another address and a loopback address get TLS
            (config(), False, False),
            (config(AUTH_TOKEN=SECRET), True, False),
            (config(AUTH_TOKEN=SECRET, TLS=""), True, False),
            (config(AUTH_TOKEN=SECRET, TLS="false"), False, False),
            (config({"tls": False}, AUTH_TOKEN=SECRET), False, False),
            (config(AUTH_TOKEN=SECRET, TLS="true"), True, True),
            (holdfast.Client("n1", tls_server_name=NAME)._config, True, True),
        ]
        for i, (found, *wanted) in enumerate(cases):
            self.assertEqual([found.tls_for(address) is not None for address in ("n1:1", "127.0.0.1:1")], wanted, i)


class Connections(unittest.TestCase):
    def start(self, **settings: str) -> str:
        """Returns the address of a new node under a name that leads to this machine."""
        node = Node(HOLDFAST_AUTH_TOKEN=SECRET, **settings)
        self.addCleanup(node.kill)
        resolve = socket.getaddrinfo
        self.enterContext(mock.patch("socket.getaddrinfo", lambda _, *rest, **options: resolve("127.0.0.1", *rest, **options)))
        return node.address.replace("127.0.0.1", NAME)

    def acquire(self, *addresses: str, **options: Any) -> None:
        with holdfast.Client(*addresses, reconnect=0.05, **options) as client, client.lock("jobs", wait=30):
            pass

    def test_the_error_of_a_node_without_tls_names_the_way_that_applies(self) -> None:
        address = self.start()
        with self.assertRaisesRegex(holdfast.NoActiveError, "because of the auth token.*tls=False"):
            self.acquire(address, auth_token=SECRET)
        with environment(ADDRS=address, AUTH_TOKEN=SECRET), self.assertRaisesRegex(holdfast.NoActiveError, "HOLDFAST_TLS=false"):
            self.acquire()
        self.acquire(address, auth_token=SECRET, tls=False)
        with environment(ADDRS=address, AUTH_TOKEN=SECRET, TLS="false"):
            self.acquire()

    def test_a_node_without_tls_is_a_refusal(self) -> None:
        client = self.enterContext(holdfast.Client(self.start(), auth_token=SECRET))
        calls: dict[str, Callable[[], object]] = {
            "try": lambda: client.try_with_lock("jobs", print),
            "ready": client.ready,
            "lead": lambda: client.lead("jobs", print),
        }
        watchdog = threading.Timer(PATIENCE, client.close)
        watchdog.start()
        self.addCleanup(watchdog.cancel)
        for name, call in calls.items():
            with self.subTest(name), self.assertRaisesRegex(holdfast.NoActiveError, "because of the auth token"):
                call()

    def test_it_is_an_outage_with_explicit_tls_or_if_another_address_is_down(self) -> None:
        address = self.start()
        stopped = Node()
        stopped.kill()
        cases: list[tuple[list[str], dict[str, Any]]] = [([address], {"tls": True}), ([address, stopped.address], {})]
        for addresses, options in cases:
            with self.subTest(options), holdfast.Client(addresses, auth_token=SECRET, reconnect=0.05, **options) as client:
                self.assertEqual(client.try_with_lock("jobs", print).outcome, "unavailable")

    def test_it_trusts_the_systems_cas(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        cert, key = f"{folder}/cert.pem", f"{folder}/key.pem"
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=test"
        command += f" -addext subjectAltName=DNS:{NAME} -keyout {key} -out {cert}"
        subprocess.run(command.split(), check=True, capture_output=True)
        address = self.start(HOLDFAST_TLS_CERT=cert, HOLDFAST_TLS_KEY=key)
        with self.assertRaisesRegex(holdfast.NoActiveError, "certificate"):
            self.acquire(address, auth_token=SECRET)
        with mock.patch.dict("os.environ", SSL_CERT_FILE=cert):
            self.acquire(address, auth_token=SECRET)
