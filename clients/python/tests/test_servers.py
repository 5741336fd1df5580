"""Django in real WSGI servers. The interpreter must be that of the runtime wsgi-servers in tools/runtimes/versions."""

import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from nodes import PATIENCE, NodeTest

HERE = Path(__file__).resolve().parent
REQUESTS = 24


class Servers(NodeTest):
    def check(self, program: str, options: str, warns: bool = False) -> None:
        """Concurrent requests take turns, and no worker holds or releases the lock of the process that forked it."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        env = {
            "HOME": folder,
            "PYTHONPATH": f"{HERE.parent}{os.pathsep}{HERE / 'apps'}",
            "PYTHONDONTWRITEBYTECODE": "1",
            "HOLDFAST_ADDRS": self.node.address,
            "KEY": self.key,
        }
        command = [str(Path(sys.executable).with_name(program)), *options.format(fd=listener.fileno()).split()]
        log = Path(folder, "log")
        with log.open("w") as output:
            server = subprocess.Popen(
                command, env=env, cwd=folder, pass_fds=[listener.fileno()], start_new_session=True,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output,
            )
        self.addCleanup(kill_group, server)

        def get(_: int) -> Any:
            with urllib.request.urlopen(f"http://127.0.0.1:{listener.getsockname()[1]}/order", timeout=PATIENCE) as response:
                return json.load(response)

        try:
            with ThreadPoolExecutor(8) as pool:
                orders = sorted(pool.map(get, range(REQUESTS)), key=lambda order: order["token"])
        except OSError as error:
            self.fail(f"{error}\n{log.read_text()}")
        self.assertEqual(len({order["token"] for order in orders}), REQUESTS)
        for earlier, later in zip(orders, orders[1:]):
            self.assertLessEqual(earlier["ended"], later["began"])
        self.assertEqual({order["inherited"] for order in orders}, {False})
        held = {lock["key"] for lock in self.node.ask("/v1/locks")["items"]}
        self.assertLessEqual({order["startup"] for order in orders}, held)
        self.assertEqual("pass --lazy-apps" in log.read_text(), warns)

    def gunicorn(self, options: str) -> None:
        for preload in "", "--preload":
            with self.subTest(preload):
                self.check("gunicorn", f"--bind fd://{{fd}} --workers 2 {options} {preload} startup")

    def uwsgi(self, options: str, warns: bool = False) -> None:
        common = f"--http-socket fd://{{fd}} --processes 2 --need-app --home {sys.prefix} --module startup"
        self.check("uwsgi", f"{common} {options}", warns)

    def test_gunicorn_sync(self) -> None:
        self.gunicorn("--worker-class sync")

    def test_gunicorn_gthread(self) -> None:
        self.gunicorn("--worker-class gthread --threads 4")

    def test_gunicorn_gevent(self) -> None:
        self.gunicorn("--worker-class gevent")

    def test_uwsgi(self) -> None:
        self.uwsgi("--master", warns=True)

    def test_uwsgi_without_a_master(self) -> None:
        self.uwsgi("", warns=True)

    def test_uwsgi_threads(self) -> None:
        self.uwsgi("--master --threads 4", warns=True)

    def test_uwsgi_lazy_apps(self) -> None:
        self.uwsgi("--master --lazy-apps")

    def test_uwsgi_fork_hooks(self) -> None:
        self.uwsgi("--master --threads 4 --py-call-uwsgi-fork-hooks")

    def test_uwsgi_gevent(self) -> None:
        self.uwsgi("--master --gevent 8 --gevent-monkey-patch", warns=True)

    def test_uwsgi_gevent_patched_before_the_fork(self) -> None:
        self.uwsgi("--master --gevent 8 --gevent-early-monkey-patch", warns=True)


def kill_group(leader: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError):
        os.killpg(leader.pid, signal.SIGKILL)
    leader.wait()
