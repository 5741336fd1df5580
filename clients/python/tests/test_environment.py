"""from_env reads the variables of the CLI."""

import asyncio
import os
import ssl
import subprocess
import sys
import tempfile
import traceback
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import holdfast
from nodes import REPOSITORY, Node

SECRET = "open-sesame-open"


def environment(**variables: object) -> Any:
    return mock.patch.dict(os.environ, {"HOLDFAST_" + name: str(value) for name, value in variables.items()}, clear=True)


def config(options: dict[str, Any] = {}, **variables: object) -> Any:
    with environment(**variables):
        return holdfast.Client.from_env(**options)._config


class Environment(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def file(self, name: str, content: bytes) -> Path:
        (self.folder / name).write_bytes(content)
        return self.folder / name

    def test_a_fallback_to_localhost_is_refused(self) -> None:
        empty = ("ADDRS", ""), ("ADDRS", " "), ("ADDR", "")
        for name, value in *empty, ("SERVERS", "n1"), ("ENDPOINTS", "n1"), ("URL", f"http://me:{SECRET}@n1"):
            for make in holdfast.Client.from_env, holdfast.Client, holdfast.AsyncClient:
                with environment(**{name: value}), self.assertRaisesRegex(ValueError, f"HOLDFAST_{name} is ") as caught:
                    make()
                self.assertNotIn(SECRET, str(caught.exception))
        with self.assertNoLogs("holdfast"):
            config()
            config(NATIVE_ADDR=":7620")
            config(ADDRS="n1", URL="n2")
            config({"addresses": "n1"}, ADDRS="")

    def test_a_login_in_an_address_is_not_quoted(self) -> None:
        for address in f"me:{SECRET}@n1:7620", f"{SECRET}@n1", f"me:{SECRET},{SECRET}@n1":
            with self.assertRaises(ValueError) as from_env:
                config(ADDRS=address)
            with self.assertRaises(ValueError) as explicit:
                holdfast.Client(address)
            self.assertNotIn(SECRET, f"{from_env.exception} {explicit.exception}")

    def test_the_constructor_leaves_out_a_login_beside_good_addresses(self) -> None:
        with self.assertLogs("holdfast", "WARNING") as logged:
            self.assertEqual(holdfast.Client(f"{SECRET}@n1:7620,n2")._config.addresses, ("n2:7620",))
        self.assertNotIn(SECRET, str(logged.output))

    def test_the_constructor_ignores_it_if_it_gets_addresses(self) -> None:
        with environment(ADDRS="n1", AUTH_TOKEN=SECRET, TLS="true"):
            for found in holdfast.Client("n2")._config, holdfast.AsyncClient("n2")._config:
                self.assertEqual((found.addresses, found.auth_token, found.tls), (("n2:7620",), "", None))
            self.assertRaises(ValueError, holdfast.Client, [])
            self.assertRaises(TypeError, holdfast.Client, None)

    def test_the_constructor_reads_it_without_addresses(self) -> None:
        for make in holdfast.Client, holdfast.AsyncClient:
            with environment(ADDRS="n1", AUTH_TOKEN=SECRET, TLS="true"):
                found, overridden = make()._config, make(auth_token="", tls=False)._config
            self.assertEqual((found.addresses, found.auth_token, bool(found.tls)), (("n1:7620",), SECRET, True))
            self.assertEqual((overridden.addresses, overridden.auth_token, overridden.tls), (("n1:7620",), "", None))
            with environment():
                self.assertEqual(make()._config.addresses, ("127.0.0.1:7620",))

    def test_addresses(self) -> None:
        for text, addresses in {
            "\ufeffn1:1, n2\tn3,,\r\n": "n1:1 n2:7620 n3:7620",
            "7000 :7001 tcp://n1 n1:7620": "127.0.0.1:7000 127.0.0.1:7001 n1:7620",
            "::1,[::2],[::3]:1": "[::1]:7620 [::2]:7620 [::3]:1",
        }.items():
            self.assertEqual(config(ADDRS=text).addresses, tuple(addresses.split()))

    def test_token(self) -> None:
        self.assertEqual(config(AUTH_TOKEN=f" {SECRET}\n", AUTH_TOKEN_FILE=" ").auth_token, SECRET)
        for encoding in "utf-8", "utf-8-sig":
            self.assertEqual(config(AUTH_TOKEN_FILE=self.file("token", f"{SECRET}\r\n".encode(encoding))).auth_token, SECRET)

    def test_a_token_file_that_is_not_utf_8_is_refused(self) -> None:
        message = "HOLDFAST_AUTH_TOKEN_FILE: the file holds no usable auth token: save the file as UTF-8"
        for content in SECRET.encode("utf-16"), SECRET.encode("utf-16-le"), f"{SECRET}\xe9".encode("latin-1"):
            with self.subTest(content), self.assertRaises(ValueError) as raised:
                config(AUTH_TOKEN_FILE=self.file("token", content))
            self.assertEqual(str(raised.exception), message)

    def test_what_turns_tls_on(self) -> None:
        self.assertIsNone(config(TLS="Off").tls)
        for found in config(TLS=" Yes"), config(TLS="0", TLS_SERVER_NAME="n"), config({"tls": True}, TLS="0"):
            self.assertEqual((found.tls.verify_mode, found.tls.check_hostname), (ssl.CERT_REQUIRED, True))

    def test_options_override(self) -> None:
        options = {"addresses": "n1", "auth_token": "", "tls": False, "owner": "me"}
        found = config(options, ADDRS=",", AUTH_TOKEN=SECRET, AUTH_TOKEN_FILE="none", TLS="?", TLS_SERVER_NAME="n")
        self.assertEqual((found.addresses, found.auth_token, found.tls, found.owner), (("n1:7620",), "", None, "me"))

    def test_errors_name_the_variable_and_hide_the_token(self) -> None:
        token = self.file("token", SECRET.encode())
        lists = (",", "n1:0", "n1:", "70000", "::1:7620", "a/b", "[]", f"https://{SECRET}@n1")
        cases: list[dict[str, Any]] = [{"ADDRS": text} for text in lists]
        cases += [{"HTTP_ADDRS": "n1"}, {"ADDR": "n1"}]
        cases += [
            {"AUTH_TOKEN": SECRET, "AUTH_TOKEN_FILE": token},
            {"AUTH_TOKEN": SECRET * 300},
            {"AUTH_TOKEN_FILE": self.folder / SECRET},
            {"AUTH_TOKEN_FILE": self.file("empty", b"\n")},
            {"AUTH_TOKEN_FILE": self.file("binary", SECRET.encode() + b"\xff")},
            {"TLS": "maybe"},
            {"TLS_CA": token},
            {"TLS_CA": self.folder / "empty"},
            {"TLS_KEY": token},
            {"TLS_CERT": token, "TLS_KEY": token},
        ]
        for variables in cases:
            with self.subTest(variables):
                with self.assertRaises(ValueError) as caught:
                    config(**variables)
                for name in variables:
                    self.assertIn("HOLDFAST_" + name, str(caught.exception))
                self.assertNotIn(SECRET, "".join(traceback.format_exception(caught.exception)))

    def test_mutual_tls_with_a_real_node(self) -> None:
        cert, key = self.folder / "cert.pem", self.folder / "key.pem"
        subprocess.run(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=test"
            f" -addext subjectAltName=DNS:locks.test -keyout {key} -out {cert}".split(),
            check=True,
            capture_output=True,
        )
        node = Node(
            HOLDFAST_TLS_CERT=str(cert), HOLDFAST_TLS_KEY=str(key), HOLDFAST_TLS_CLIENT_CA=str(cert), HOLDFAST_AUTH_TOKEN=SECRET
        )
        self.addCleanup(node.kill)

        async def use() -> bool:
            async with holdfast.AsyncClient.from_env() as client, client.lock("k") as lock:
                return lock.held

        tls = {"TLS_CA": cert, "TLS_CERT": cert, "TLS_KEY": key, "TLS_SERVER_NAME": "locks.test"}
        with environment(ADDRS=node.address, AUTH_TOKEN=SECRET, **tls):
            self.assertTrue(asyncio.run(use()))
            os.environ["PYTHONPATH"] = str(REPOSITORY / "clients/python")
            said = subprocess.check_output([sys.executable, REPOSITORY / "examples/python/report.py"], text=True, timeout=60)
        self.assertIn("writing the report", said)
