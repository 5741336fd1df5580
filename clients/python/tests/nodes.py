"""Starts holdfastd for the tests: the one that HOLDFASTD names, by default bin/holdfastd of this repository."""

from __future__ import annotations

import itertools
import json
import logging
import os
import re
import secrets
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.parse
import urllib.request
import weakref
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar

REPOSITORY = Path(__file__).parents[3]
SERVER = os.environ.get("HOLDFASTD") or str(REPOSITORY / "bin/holdfastd")
CLI = os.environ.get("HOLDFAST_CLI") or str(REPOSITORY / "bin/holdfast")

PATIENCE = 30.0  # how long anything may take: machines that run tests may stand still for seconds

logging.getLogger("asyncio").setLevel(logging.ERROR)  # it complains of slow machines

_STARTED = re.compile(r"msg=started .*\bnative=(\S+) http=(\S+)")


class Node:
    """A process that runs, or has run, with these settings."""

    def __init__(self, **settings: str) -> None:
        self.address = settings.setdefault("HOLDFAST_NATIVE_ADDR", "127.0.0.1:0")
        self.http = settings.setdefault("HOLDFAST_HTTP_ADDR", "127.0.0.1:0")
        settings["XDG_STATE_HOME"] = tempfile.mkdtemp(prefix="holdfast-state-")
        weakref.finalize(self, shutil.rmtree, settings["XDG_STATE_HOME"], ignore_errors=True)
        self._settings = settings
        self._log: list[str] = []
        self.start()

    def start(self) -> None:
        """Returns when it listens."""
        self._process = subprocess.Popen([SERVER], env=self._settings, stderr=subprocess.PIPE, text=True)
        self._up = threading.Event()
        self._reader = threading.Thread(target=self._read)
        self._reader.start()
        if not self._up.wait(PATIENCE) or self._process.poll() is not None:
            self.kill()
            raise AssertionError(f"holdfastd did not start:\n{self.log}")

    def _read(self) -> None:
        assert self._process.stderr is not None
        with self._process.stderr as lines:
            for line in lines:
                self._log.append(line)
                if found := _STARTED.search(line):
                    self.address, self.http = found.groups()
                    self._up.set()
        self._up.set()  # it has ended

    @property
    def log(self) -> str:
        return "".join(self._log)

    def signal(self, number: int) -> None:
        self._process.send_signal(number)

    def pause(self) -> None:
        """Returns once the process has stopped: for a moment after the signal it may still serve."""
        self.signal(signal.SIGSTOP)
        os.waitpid(self._process.pid, os.WUNTRACED)

    def stop(self) -> None:
        """Ends it in order."""
        self.signal(signal.SIGTERM)
        self._wait()

    def kill(self) -> None:
        self._process.kill()
        self._wait()

    def _wait(self) -> None:
        self._process.wait(PATIENCE)
        self._reader.join()

    def ask(self, path: str, **fields: str) -> Any:
        """Returns what it answers to a GET, or to a POST if there are fields."""
        body = urllib.parse.urlencode(fields).encode() if fields else None
        token = self._settings.get("HOLDFAST_AUTH_TOKEN")
        request = urllib.request.Request(f"http://{self.http}{path}", body, {"Authorization": f"Bearer {token}"} if token else {})
        with urllib.request.urlopen(request, timeout=PATIENCE) as answer:
            return json.load(answer)

    def remove_waiter(self, key: str) -> None:
        """Takes the first one out of the line."""
        waiter = self.ask("/v1/lock?" + urllib.parse.urlencode({"key": key}))["waiters"][0]
        self.ask("/v1/admin/remove-waiter", key=key, ticket=waiter["ticket"], reason="a test")

    def await_lock(self, key: str, **wanted: object) -> None:
        """Returns when /v1/lock has these fields: state="held", waiters_total=2."""
        path = "/v1/lock?" + urllib.parse.urlencode({"key": key})
        await_that(f"{key!r} to have {wanted}", lambda: wanted.items() <= self.ask(path).items())


class NodeTest(unittest.TestCase):
    """Tests that share a node, with a key of its own for each."""

    node: ClassVar[Node]

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = Node()
        cls.addClassCleanup(cls.node.kill)

    def setUp(self) -> None:
        self.key = f"{self.id()} {secrets.token_hex(4)}"

    def ctrl_c(self) -> Callable[[], None]:
        """Returns a function for another thread, which interrupts this one once. It repeats the signal, because Python
        overlooks one that comes just before a thread blocks."""
        main, interrupted = threading.get_ident(), list[bool]()

        def handle(*_: object) -> None:
            if not interrupted:
                interrupted.append(True)
                raise KeyboardInterrupt

        def press() -> None:
            while not interrupted:
                signal.pthread_kill(main, signal.SIGINT)
                time.sleep(0.05)

        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, handle))
        return press


def await_that(what: str, is_so: Any) -> None:
    """Asks again and again: what it waits for happens in another process."""
    end = time.monotonic() + PATIENCE
    while not is_so():
        if time.monotonic() > end:
            raise AssertionError(f"waited in vain for {what}")
        time.sleep(0.01)


_hosts = itertools.count(1)


def new_host() -> str:
    """Returns a loopback address that no other test has, so that nobody takes the ports of a node while it restarts."""
    pid = os.getpid()
    return f"127.{1 + (pid >> 8) % 254}.{pid & 0xFF}.{next(_hosts)}"


NOTICES_SILENCE = {"HOLDFAST_SUSPICION": "1s"}  # the settings of a cluster in which a node falls silent


class Cluster:
    """Three nodes in order of priority, each with an address of its own out of a network that belongs to this process."""

    def __init__(self, raft_dir: str = "", **settings: str) -> None:
        """With a directory for their data, the nodes run in Raft mode. Each node also gets the settings."""
        hosts = [new_host() for _ in range(3)]
        peers = ",".join(f"n{i}=http://{host}:7621" for i, host in enumerate(hosts, 1))
        settings.setdefault("HOLDFAST_SUSPICION", "5s")
        self.nodes: list[Node] = []
        try:
            for i, host in enumerate(hosts, 1):
                self.nodes.append(
                    Node(
                        HOLDFAST_NODE=f"n{i}",
                        HOLDFAST_PEERS=peers,
                        HOLDFAST_CLUSTER_SECRET="a-secret-for-tests",
                        HOLDFAST_NATIVE_ADDR=f"{host}:7620",
                        HOLDFAST_HTTP_ADDR=f"{host}:7621",
                        HOLDFAST_TAKEBACK_DELAY="200ms",
                        HOLDFAST_REATTACH_GRACE="30s",  # for slow machines
                        **({"HOLDFAST_CLUSTER_MODE": "raft", "HOLDFAST_DATA_DIR": f"{raft_dir}/n{i}"} if raft_dir else {}),
                        **settings,
                    )
                )
            self.settled()
        except BaseException:
            self.end()
            raise

    @property
    def addresses(self) -> list[str]:
        return [node.address for node in self.nodes]

    def settled(self, active: int = 0, nodes: int = 3, idle: bool = True) -> None:
        """Returns when that node is active and so many nodes are in step: to the last event, if nobody does anything. The last
        node, always a standby, must say so too: one that stood still takes itself for the active until it hears of the next."""

        def is_so() -> bool:
            try:
                seen, other = (self.nodes[i].ask("/v1/cluster") for i in (active, 2))
            except OSError:
                return False
            in_step = [node for node in seen["nodes"] if node["alive"] and node["synced"] and not (idle and node["behind"])]
            serving = {(view["active"] or {"name": ""})["name"] for view in (seen, other)}
            return serving == {f"n{active + 1}"} and len(in_step) == nodes

        await_that(f"n{active + 1} to be active, with {nodes} nodes in step", is_so)

    def end(self) -> None:
        for node in self.nodes:
            node.kill()
