"""A client from from_env reads its token file again, and so survives a rotation."""

import hashlib
import json
import logging
import os
import signal
import tempfile
import threading
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import holdfast
from nodes import PATIENCE, Node, await_that, new_host

OLD, NEW = "the-old-token", "the-new-token"


class Rotation(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.tokens, self.file = folder / "tokens", folder / "token"
        self.file.write_text(OLD)
        self.write_tokens(OLD)
        self.node = Node(HOLDFAST_TOKENS_FILE=str(self.tokens), HOLDFAST_REATTACH_GRACE="30s", HOLDFAST_OWNER_ONLY="true")
        self.addCleanup(self.node.kill)
        self.pool = self.enterContext(ThreadPoolExecutor(8))
        self.enterContext(mock.patch.object(logging.getLogger("holdfast"), "disabled", True))

    def write_tokens(self, *tokens: str) -> None:
        lines = ({"name": "ci", "scopes": ["lock", "read"], "sha256": hashlib.sha256(t.encode()).hexdigest()} for t in tokens)
        self.tokens.write_text("\n".join(map(json.dumps, lines)))

    def accept(self, *tokens: str) -> None:
        self.write_tokens(*tokens)
        reloads = self.node.log.count("event=reload")
        self.node.signal(signal.SIGHUP)
        await_that("the reload", lambda: self.node.log.count("event=reload") > reloads)

    def connect(self) -> holdfast.Client:
        variables = {"HOLDFAST_ADDRS": self.node.address, "HOLDFAST_AUTH_TOKEN_FILE": str(self.file)}
        with mock.patch.dict(os.environ, variables, clear=True):
            return self.enterContext(holdfast.Client.from_env())

    def await_waiters(self, count: int) -> None:
        def waiters() -> object:
            request = urllib.request.Request(f"http://{self.node.http}/v1/lock?key=queue")
            request.add_header("Authorization", f"Bearer {OLD}")
            with urllib.request.urlopen(request, timeout=PATIENCE) as response:
                return json.load(response)["waiters_total"]

        await_that(f"{count} waiters", lambda: waiters() == count)

    def test_holders_leaders_followers_and_waiters_survive(self) -> None:
        client = self.connect()
        bound = client.lock("queue", bound=True, lease=60)
        bound.acquire()
        leading, rotated = threading.Event(), threading.Event()
        self.addCleanup(rotated.set)

        def lead(lock: holdfast.Lock) -> bool:
            leading.set()
            rotated.wait(PATIENCE)
            until = lock.until
            await_that("an automatic extension", lambda: lock.until > until + 1)
            return lock.held

        leader = self.pool.submit(lambda: client.lead("leader", lead, lease=15))
        self.assertTrue(leading.wait(PATIENCE))
        follower = client.follow("followed")
        next(follower)
        followed = self.pool.submit(lambda: next(follower))
        order: list[int] = []

        def wait(position: int) -> None:
            with client.lock("queue"):
                order.append(position)

        waiters = []
        for position in range(4):
            waiters.append(self.pool.submit(wait, position))
            self.await_waiters(position + 1)

        self.accept(OLD, NEW)
        self.file.write_text(NEW)
        self.accept(NEW)
        rotated.set()

        self.assertTrue(leader.result(PATIENCE))
        with client.lock("followed"):
            self.assertEqual(followed.result(PATIENCE).total, 1)
        bound.release()
        for waiter in waiters:
            waiter.result(PATIENCE)
        self.assertEqual(order, [0, 1, 2, 3])

    def test_revoked_token_ends_a_wait(self) -> None:
        client = self.connect()
        client.lock("queue", lease=60).acquire()
        waiter = self.pool.submit(client.lock("queue").acquire, PATIENCE)
        self.await_waiters(1)
        self.accept(NEW)
        self.assertIsInstance(waiter.exception(PATIENCE), holdfast.UnauthorizedError)

    def test_single_token_and_restart(self) -> None:
        self.node = Node(HOLDFAST_AUTH_TOKEN_FILE=str(self.file), HOLDFAST_NATIVE_ADDR=f"{new_host()}:7620")
        self.addCleanup(self.node.kill)
        client = self.connect()
        follower = client.follow("followed")
        next(follower)
        self.file.write_text(NEW)
        self.node.stop()
        self.node = Node(HOLDFAST_AUTH_TOKEN_FILE=str(self.file), HOLDFAST_NATIVE_ADDR=self.node.address)
        self.addCleanup(self.node.kill)
        with holdfast.Client(self.node.address, auth_token=NEW) as other, other.lock("followed"):
            self.assertTrue(any(state.total for state in follower))

    def test_unusable_file_keeps_the_last_token(self) -> None:
        client = self.connect()
        client.close()  # or its first connection reads the file while this test replaces it
        current = client._config.current_auth_token
        for content in NEW.encode(), b"\n", b"x" * 4097, b"\xff":
            self.file.write_bytes(content)
            self.assertEqual(current(), NEW)
        self.file.unlink()
        self.assertEqual(current(), NEW)
        os.mkfifo(self.file)
        self.assertEqual(current(), NEW)
