"""A client reads its certificate and key again for each connection."""

import os
import socket
import ssl
import subprocess
import tempfile
import unittest
from contextlib import chdir
from pathlib import Path
from typing import Any

import holdfast
from nodes import PATIENCE
from test_environment import environment


class Renewal(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cert, self.key = self.folder / "client.crt", self.folder / "client.key"
        self.pairs = {name: self.issue(name) for name in ("node", "first", "second", "third")}
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(self.folder / "node.crt", self.folder / "node.key")
        self.context.load_verify_locations(cadata="".join(cert for cert, _ in self.pairs.values()))
        self.context.verify_mode = ssl.CERT_REQUIRED
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.listener.settimeout(PATIENCE)
        self.enterContext(self.assertLogs("holdfast", "WARNING"))  # no connection gets a welcome
        self.write(*self.pairs["first"])
        address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        files = {"TLS_CA": "node.crt", "TLS_CERT": self.cert.name, "TLS_KEY": self.key.name}
        with chdir(self.folder), environment(ADDRS=address, **files):
            self.client = holdfast.Client.from_env(reconnect=0.01)
        self.enterContext(self.client)
        self.assertEqual(self.presented(), "first")

    def issue(self, name: str) -> tuple[str, str]:
        command = (
            f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN={name}"
            f" -addext subjectAltName=IP:127.0.0.1 -keyout {name}.key -out {name}.crt"
        )
        subprocess.run(command.split(), cwd=self.folder, check=True, capture_output=True)
        return (self.folder / f"{name}.crt").read_text(), (self.folder / f"{name}.key").read_text()

    def write(self, cert: str, key: str) -> None:
        self.key.unlink(missing_ok=True)  # so that no mixture with the previous pair is valid
        for path, text in (self.cert, cert), (self.key, key):
            path.with_name("next").write_text(text)
            path.with_name("next").replace(path)

    def presented(self) -> str:
        """Returns the name in the certificate of a connection that is opened after this call has begun."""
        with self.listener.accept()[0], self.listener.accept()[0]:
            pass  # the two that the client may have opened already
        with self.listener.accept()[0] as plain, self.listener.accept()[0]:
            plain.settimeout(PATIENCE)
            with self.context.wrap_socket(plain, server_side=True) as connection:
                certificate: Any = connection.getpeercert()
        return str(certificate["subject"][0][0][1])

    def test_each_renewal_is_used(self) -> None:
        for name in "second", "third", "first":
            self.write(*self.pairs[name])
            self.assertEqual(self.presented(), name)

    def test_unusable_files_keep_the_last_good_pair(self) -> None:
        cert, key = self.pairs["third"]
        intermediate = self.pairs["node"][0]
        faults = {
            "empty": lambda: self.write("", ""),
            "mismatched": lambda: self.write(cert, self.pairs["node"][1]),
            "half a certificate": lambda: self.write(cert[:300], key),
            "half a key": lambda: self.write(cert, key[:100]),
            "half an intermediate": lambda: self.write(cert + intermediate[:300], key),
            "half a boundary": lambda: self.write(cert + intermediate[:8], key),
            "missing": self.key.unlink,
            "a pipe": lambda: os.mkfifo(self.key),
        }
        for good in "first", "second":
            self.write(*self.pairs[good])
            self.assertEqual(self.presented(), good)
            for name, fault in faults.items():
                with self.subTest(name, good=good):
                    fault()
                    self.assertEqual(self.presented(), good)
