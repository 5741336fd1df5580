"""Tests of the Python client for what differs on Windows. SERVER is the address of a node."""

import asyncio
import faulthandler
import os
import signal
import socket
import unittest

import holdfast
import holdfast.testing

ADDRESSES = [os.environ["SERVER"]]


class WindowsTest(unittest.TestCase):
    def test_ctrl_c_ends_a_wait(self) -> None:
        def press_ctrl_c(*_: object) -> None:
            signal.raise_signal(signal.SIGINT)  # in another thread, as a console does

        signal.signal(signal.SIGINT, signal.default_int_handler)
        with holdfast.Client(ADDRESSES) as holder, holdfast.Client(ADDRESSES) as waiter:
            with holder.lock("k", lease=600, on_contended=press_ctrl_c), self.assertRaises(KeyboardInterrupt):
                waiter.lock("k", lease=600).acquire(wait=600)
            with holder.lock("k", wait=10) as lock:  # the waiter has left the queue
                self.assertTrue(lock.held)

    def test_tasks_take_turns(self) -> None:
        tokens: list[int] = []

        async def work(client: holdfast.AsyncClient) -> None:
            async with client.lock("tasks") as lock:
                tokens.append(lock.token)

        async def main() -> None:
            async with holdfast.AsyncClient(ADDRESSES) as client:
                await asyncio.gather(*(work(client) for _ in range(20)))

        asyncio.run(main())
        self.assertEqual(len(set(tokens)), 20)
        self.assertEqual(tokens, sorted(tokens))

    def test_server_for_tests(self) -> None:
        with holdfast.testing.Server() as server, server.client().lock("k") as lock:
            self.assertEqual([holder.token for holder in server.holders("k")], [lock.token])

    def test_refused_connection_is_named(self) -> None:
        with socket.socket() as dead:
            dead.bind(("127.0.0.1", 0))
            with holdfast.Client([f"127.0.0.1:{dead.getsockname()[1]}"]) as client:
                with self.assertRaisesRegex(holdfast.NoActiveError, "connection refused"):
                    client.lock("k").acquire(wait=4)


if __name__ == "__main__":
    faulthandler.dump_traceback_later(40, exit=True)
    unittest.main(verbosity=2)
