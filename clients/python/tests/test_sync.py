"""The face for threads, with a real node."""

from __future__ import annotations

import os
import queue
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

import holdfast
from nodes import Node, NodeTest

class SyncTest(NodeTest):
    def setUp(self) -> None:
        super().setUp()
        self.client = holdfast.Client(self.node.address)
        self.addCleanup(self.client.close)


class Locks(SyncTest):
    def test_threads_take_turns(self) -> None:
        tokens: list[int] = []

        def take() -> None:
            for _ in range(20):
                with self.client.lock(self.key) as lock:
                    tokens.append(lock.token)

        threads = [threading.Thread(target=take) for _ in range(10)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(len(tokens), 200)
        self.assertEqual(tokens, sorted(set(tokens)))

    def test_taken(self) -> None:
        with self.client.lock(self.key, lease=20) as lock:
            self.assertFalse(self.client.lock(self.key).acquire(wait=0))
            with self.assertRaises(holdfast.NotAcquiredError):
                self.client.lock(self.key, wait=0.05).__enter__()
            lock.extend(60)
            self.assertGreater(lock.remaining, 20)
        with self.assertRaisesRegex(holdfast.NotHeldError, "released before"):
            lock.release()

    def test_callbacks(self) -> None:
        """They may use the client: they have threads of their own."""
        lost: queue.Queue[holdfast.Lock] = queue.Queue()
        lock = self.client.lock(self.key, on_lost=lost.put, on_contended=holdfast.Lock.release)
        lock.acquire()
        with self.client.lock(self.key):
            pass
        lock.acquire()
        self.node.ask("/v1/admin/force-release", key=self.key, token=str(lock.token), reason="a test")
        self.assertIs(lost.get(timeout=30), lock)
        with self.assertRaisesRegex(holdfast.LockLostError, "by an operator"):
            lock.release()

    def test_a_loss_in_a_block_is_logged_despite_a_callback(self) -> None:
        lost = threading.Event()
        with self.assertLogs("holdfast", "WARNING") as logs, self.assertRaises(holdfast.LockLostError):
            with self.client.lock(self.key, on_lost=lambda _: lost.set()) as lock:
                self.node.ask("/v1/admin/force-release", key=self.key, token=str(lock.token), reason="a test")
                self.assertTrue(lost.wait(30))
        self.assertRegex("".join(logs.output), "by an operator")

    def test_cancel(self) -> None:
        """A thread that waits is called off by another, and may try again at once."""
        waiting = self.client.lock(self.key)
        waiting.cancel()  # nobody waits
        outcome: queue.Queue[object] = queue.Queue()

        def wait() -> None:
            outcome.put(waiting.acquire(wait=600))
            try:
                waiting.acquire()
            except holdfast.NotAcquiredError as error:
                outcome.put(str(error))

        with self.client.lock(self.key):
            thread = threading.Thread(target=wait)
            thread.start()
            self.node.await_lock(self.key, waiters_total=1)
            waiting.cancel()
            self.assertIs(outcome.get(timeout=30), False)
            while thread.is_alive():  # until it waits again
                waiting.cancel()
                thread.join(0.01)
            self.assertIn("cancelled", str(outcome.get(timeout=30)))
            self.node.await_lock(self.key, waiters_total=0)


class Elections(SyncTest):
    def test_stands_again_after_a_loss(self) -> None:
        terms: list[int] = []

        def reign(lock: holdfast.Lock) -> str:
            terms.append(lock.token)
            if len(terms) < 3:
                self.node.ask("/v1/admin/force-release", key=self.key, token=str(lock.token), reason="a test")
                while lock.held:
                    time.sleep(0.01)
            return f"{self.client.status().held} held"

        self.assertEqual(self.client.lead(self.key, reign), "1 held")
        self.assertEqual(len(terms), 3)

        def fail(_: holdfast.Lock) -> None:
            raise KeyError("of the work")

        with self.assertRaises(KeyError):
            self.client.lead(self.key, fail)
        self.assertTrue(self.client.lock(self.key).acquire(wait=0))

    def test_observer(self) -> None:
        seen: queue.Queue[holdfast.Event] = queue.Queue()
        with holdfast.Client(self.node.address, observer=seen.put) as client, client.lock(self.key):
            while (event := seen.get(timeout=30)).kind != "granted":
                pass
        self.assertEqual(event.key, self.key)


class Endings(SyncTest):
    def test_interrupt(self) -> None:
        """Ctrl-C ends the wait and leaves nothing behind."""
        press = self.ctrl_c()

        def interrupt() -> None:
            self.node.await_lock(self.key, waiters_total=1)
            press()

        self.client.lock(self.key).acquire()
        thread = threading.Thread(target=interrupt)
        thread.start()
        with self.assertRaises(KeyboardInterrupt):
            self.client.lock(self.key).acquire()
        thread.join()
        self.node.await_lock(self.key, waiters_total=0)

    def test_close(self) -> None:
        threads = threading.active_count()
        with holdfast.Client(self.node.address) as client:
            lock = client.lock(self.key)
            lock.acquire()
            self.assertGreater(threading.active_count(), threads)
        self.assertEqual(threading.active_count(), threads)
        with self.assertRaisesRegex(holdfast.LockLostError, "client was closed"):
            lock.release()
        with self.assertRaises(holdfast.ClosedError):
            client.lock(self.key).acquire()

    def test_a_program_may_end_without_closing(self) -> None:
        script = """if True:
            import logging, sys, threading, holdfast
            logging.getLogger("asyncio").setLevel(logging.ERROR)  # it complains of slow machines
            client, waits = holdfast.Client(sys.argv[1]), threading.Event()
            lock = client.lock(sys.argv[2], on_lost=lambda lock: lock.held, on_contended=lambda lock: waits.set())
            print(lock.acquire())
            threading.Thread(target=client.lock(sys.argv[2]).acquire, daemon=True).start()
            waits.wait()"""
        ended = subprocess.run(
            [sys.executable, "-X", "dev", "-c", script, self.node.address, self.key], capture_output=True, text=True, timeout=60
        )
        self.assertEqual((ended.returncode, ended.stdout, ended.stderr), (0, "True\n", ""))

    @unittest.skipUnless(hasattr(os, "fork"), "this system has no fork")
    def test_fork(self) -> None:
        """A child has connections of its own, and its parent's locks stay its parent's."""
        lock = self.client.lock(self.key)
        lock.acquire()
        child = os.fork()
        if child == 0:
            code = 1
            try:
                with self.client.lock(self.key + " child"):
                    code = 2 if lock.held or self.client.lock(self.key).acquire(wait=0) else 0
                self.client.close()
            finally:
                os._exit(code)
        self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 0)
        self.assertTrue(lock.held)
        lock.release()


class Security(unittest.TestCase):
    def test_tls_and_auth_token(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            cert, key = Path(folder, "cert.pem"), Path(folder, "key.pem")
            subprocess.run(
                "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=test"
                f" -addext subjectAltName=IP:127.0.0.1 -keyout {key} -out {cert}".split(),
                check=True,
                capture_output=True,
            )
            secret = "open-sesame-open"
            safe = Node(HOLDFAST_TLS_CERT=str(cert), HOLDFAST_TLS_KEY=str(key), HOLDFAST_AUTH_TOKEN=secret)
            self.addCleanup(safe.kill)
            trusting = ssl.create_default_context(cafile=cert)
            with holdfast.Client(safe.address, tls=trusting, auth_token=secret) as client, client.lock("k") as lock:
                self.assertTrue(lock.held)
            with holdfast.Client(safe.address, tls=trusting, auth_token="open-barley-open") as client:
                with self.assertRaises(holdfast.UnauthorizedError) as refused:
                    client.ready()
                self.assertNotIn("barley", str(refused.exception))
                self.assertEqual(str(refused.exception).count("server error"), 1)
            plain = Node()
            self.addCleanup(plain.kill)
            with holdfast.Client(plain.address, tls=trusting) as client:
                with self.assertRaisesRegex(holdfast.NoActiveError, "does not speak TLS"):
                    client.lock("k").acquire()
            with holdfast.Client(safe.address, tls=True, auth_token=secret) as client:
                with self.assertRaisesRegex(holdfast.NoActiveError, "certificate"):
                    client.lock("k").acquire()


if __name__ == "__main__":
    unittest.main()
