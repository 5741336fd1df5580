"""holdfast.testing. TestServiceTests in internal/test/e2e runs it under pytest."""

import asyncio
import contextlib
import os
import runpy
import select
import subprocess
import sys
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

from nodes import PATIENCE, REPOSITORY, SERVER

import holdfast
from holdfast.testing import Server

KEY = "customers/a+b &é%"


class ServerTest(unittest.TestCase):
    def setUp(self) -> None:
        settings = {"HOLDFASTD": SERVER, "HOLDFAST_TLS": "true", "HOLDFAST_MAX_LEASE": "1ms"}  # only the first may count
        self.enterContext(mock.patch.dict(os.environ, settings))
        self.server = self.enterContext(Server())

    def test_expire_passes_the_key_to_the_waiter(self) -> None:
        lost = threading.Event()
        first = self.server.client(owner="a &é").lock(KEY, lease=60, auto_extend=True, on_lost=lambda _: lost.set())
        second = self.server.client(owner="b").lock(KEY, wait=PATIENCE)
        with ThreadPoolExecutor() as pool, self.assertRaises(holdfast.LockLostError) as raised, first:
            self.assertEqual(self.server.holders(KEY), [("a &é", first.token)])
            pool.submit(second.acquire)
            self.server.wait_queued(KEY, 1)
            self.server.expire(KEY)
            self.assertTrue(lost.wait(PATIENCE))
        self.assertEqual(raised.exception.reason, "its lease ran out")
        self.assertEqual(self.server.holders(KEY), [("b", second.token)])

    def test_outage(self) -> None:
        with self.server.client().lock(KEY):
            self.server.start_outage()
            client = self.server.client()
            self.assertRaises(holdfast.NoActiveError, client.lock("other", wait=0).acquire)
            self.assertEqual(len(self.server.holders(KEY)), 1)
            self.server.client().close()
            self.server.end_outage()
            self.assertTrue(client.lock("other", wait=0).acquire())
        self.assertEqual(self.server.holders(KEY), [])

    def test_several_holders_and_waiters(self) -> None:
        locks = {owner: self.server.client(owner=owner).lock(KEY, slots=3, wait=PATIENCE) for owner in ("a", "", "c")}
        for lock in locks.values():
            lock.acquire()
        self.assertEqual(self.server.holders(KEY), [(owner, lock.token) for owner, lock in locks.items()])
        with ThreadPoolExecutor() as pool:
            for _ in range(2):
                pool.submit(self.server.client(owner="next").lock(KEY, slots=3, wait=PATIENCE).acquire)
            self.server.wait_queued(KEY, 2)
            self.server.wait_queued(KEY, 1, timeout=0)
            self.assertRaisesRegex(TimeoutError, "2 callers wait", self.server.wait_queued, KEY, 3, timeout=0)
            self.server.expire(KEY)
            self.assertEqual([holder.owner for holder in self.server.holders(KEY)], ["next", "next"])

    def test_wait_queued_keeps_its_timeout(self) -> None:
        with mock.patch("holdfast.testing.now", side_effect=[100, 101, 104, 105]) as clock:
            self.assertRaises(TimeoutError, self.server.wait_queued, KEY, 1, timeout=5)
        self.assertEqual(clock.call_count, 4)

    def test_options_replace_the_defaults(self) -> None:
        makers: list[Any] = [self.server.client, self.server.async_client]
        for make in makers:
            self.assertEqual([make(owner="a")._config.reconnect, make(reconnect=7)._config.reconnect], [0.02, 7])

    def test_end_outage_waits_for_every_open_client(self) -> None:
        self.server.start_outage()
        closed, *clients = (self.server.client() for _ in range(3))
        closed.close()
        self.server.end_outage()
        self.assertEqual([client.status().active for client in clients], ["test", "test"])
        self.server.client(tls=True)
        with mock.patch("holdfast.testing._TIMEOUT", 0.01):
            self.assertRaises(holdfast.NoActiveError, self.server.end_outage)

    def test_threads_get_their_own_responses(self) -> None:
        keys = [str(n) for n in range(8)]
        with self.server.client().lock_all(keys) as lock, ThreadPoolExecutor(8) as pool:
            tokens = [holders[0].token for holders in pool.map(self.server.holders, 100 * keys)]
            self.assertEqual(tokens, [lock.tokens[key] for key in 100 * keys])

    def test_a_block_ends_the_outage_and_then_closes_every_client(self) -> None:
        def close_when_connected() -> None:
            clients[0].ready(PATIENCE)
            holdfast.Client.close(clients[0])

        with self.assertRaises(KeyError), self.server:
            self.server.start_outage()
            clients = [self.server.client(), self.server.client()]
            self.enterContext(mock.patch.object(clients[0], "close", close_when_connected))
            raise KeyError("of the test")
        for client in clients:
            self.assertRaises(holdfast.ClosedError, client.ready, 1)

    def test_close_does_not_wait_for_a_copy_of_the_pipe(self) -> None:
        assert self.server._process.stdin is not None
        with ThreadPoolExecutor() as pool, open(os.dup(self.server._process.stdin.fileno()), "wb"):  # as in a forked child
            pool.submit(self.server.close).result(PATIENCE)
        self.assertIsNotNone(self.server._process.returncode)

    def test_the_fixture_closes_its_server_after_each_test(self) -> None:
        with mock.patch.dict(sys.modules, pytest=mock.Mock(fixture=contextlib.contextmanager)):  # it accepts no wider scope
            fixture = runpy.run_path(str(REPOSITORY / "clients/python/pytest_holdfast.py"))["holdfast_server"]
        for _ in range(2):
            with fixture() as server:
                self.assertTrue(server.client().lock(KEY).acquire(wait=0))
            self.assertRaisesRegex(RuntimeError, "has stopped", server.holders, KEY)

    def test_asyncio(self) -> None:
        async def work() -> None:
            async with self.server.async_client() as client, client.lock(KEY):
                self.server.expire(KEY)
                await asyncio.sleep(PATIENCE)

        self.assertRaises(holdfast.LockLostError, asyncio.run, work())

    def test_errors(self) -> None:
        self.assertRaisesRegex(RuntimeError, "nobody holds", self.server.expire, KEY)
        self.assertRaisesRegex(TimeoutError, "0 callers wait", self.server.wait_queued, KEY, 1, timeout=0.01)

    def test_close(self) -> None:
        lock = self.server.client().lock(KEY)
        self.server.close()
        self.assertRaises(holdfast.ClosedError, lock.acquire)
        self.assertRaisesRegex(RuntimeError, "has stopped", self.server.holders, KEY)

    def test_a_second_server_from_path_shares_nothing(self) -> None:
        os.environ.update(HOLDFASTD="", PATH=os.path.dirname(SERVER))
        with Server() as other, other.client().lock(KEY):
            self.assertEqual(self.server.holders(KEY), [])

    def test_the_wheel_comes_after_the_variable_and_before_path(self) -> None:
        layouts = [("", "bin"), ("lib/python3/site-packages", "bin"), ("Lib/site-packages", "Scripts"), ("site", "Scripts")]
        for modules, programs in layouts:
            root = Path(self.enterContext(tempfile.TemporaryDirectory()), "venv")
            for file in (root / modules / "_holdfastd.py", root / programs / "holdfastd"):
                file.parent.mkdir(parents=True, exist_ok=True)
                file.touch()  # not a program, so the error shows that it was chosen
            (root.parent / "bin").symlink_to(os.path.dirname(SERVER))  # the project's own
            with mock.patch("sys.path", [str(root / modules), *sys.path]):
                Server().close()
                with mock.patch.dict(os.environ, HOLDFASTD="", PATH=os.path.dirname(SERVER)):
                    self.assertRaisesRegex(RuntimeError, f"cannot run {root}", Server)

    def test_a_missing_or_wrong_program(self) -> None:
        for program in ["", sys.executable]:
            os.environ.update(HOLDFASTD=program, PATH=os.path.dirname(__file__))
            self.assertRaisesRegex(RuntimeError, "make install.*HOLDFASTD", Server)

    def test_a_killed_run_leaves_no_process(self) -> None:
        program = "from holdfast.testing import Server; server = Server(); print('started', flush=True); input()"
        pipe = subprocess.PIPE
        with subprocess.Popen([sys.executable, "-c", program], stdin=pipe, stdout=pipe, stderr=pipe, text=True) as run:
            assert run.stdout is not None
            self.assertEqual(run.stdout.readline(), "started\n")
            run.kill()
            run.communicate(timeout=PATIENCE)  # the server keeps stderr open for as long as it runs

    def test_a_forked_child_does_not_keep_the_server(self) -> None:
        program = "import os, holdfast.testing as t; s = t.Server(); os.close(2); os._exit(0) if os.fork() else os.read(0, 1)"
        with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stderr=subprocess.PIPE) as run:
            self.assertEqual(run.wait(), 0)
            closed, _, _ = select.select([run.stderr], [], [], PATIENCE)
            self.assertTrue(closed, "the server still has stderr open")

    def test_the_client_does_not_import_it(self) -> None:
        program = "import holdfast, sys; print([name for name in sys.modules if 'test' in name])"
        self.assertEqual(subprocess.check_output([sys.executable, "-c", program], text=True), "[]\n")
