"""The client in the process that it is given: threads that inherit contexts, finalizers, and replaced globals."""

import os
import pickle
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import holdfast
from nodes import await_that
from test_programs import ProgramTest


class InheritedContexts(ProgramTest):
    """The variable gives each new thread a copy of its starter's context."""

    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, PYTHON_THREAD_INHERIT_CONTEXT="1"))

    def test_a_block_leaves_the_grant_of_another_thread_alone(self):
        for acquire in "lock.acquire()", "asyncio.run(in_task())":
            with self.subTest(acquire):
                self.check(f"""
                    import asyncio, holdfast, threading
                    lock = holdfast.Client(address).lock(key)
                    async def in_task():
                        lock.acquire()
                    with lock:
                        lock.release()
                        other = threading.Thread(target=lambda: {acquire})
                        other.start()
                        other.join()
                    print(lock.locked())
                    lock.release()""", "True")

    def test_a_pool_thread_reads_no_token_of_the_call_that_started_it(self):
        self.check("""
            import asyncio, holdfast
            from concurrent.futures import ThreadPoolExecutor
            lock = holdfast.AsyncClient(address).lock(key, slots=2)
            def read():
                try:
                    return lock.token
                except holdfast.NotHeldError:
                    return None
            @lock
            async def call(both):
                passed = await asyncio.to_thread(read)  # passes the context on purpose
                await both.wait()
                plain = await asyncio.get_running_loop().run_in_executor(None, read)
                await both.wait()
                return passed == lock.token, plain
            async def main():
                asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
                both = asyncio.Barrier(2)
                print(*await asyncio.gather(call(both), call(both)))
            asyncio.run(main())""", "(True, None) (True, None)")

    def test_the_tasks_of_a_thread_own_its_grant(self):
        self.check("""
            import asyncio, holdfast, threading
            lock = holdfast.Client(address).lock(key, slots=2)
            async def read():
                return lock.token
            @lock
            def call(again):
                if again:
                    other = threading.Thread(target=call, args=[False])
                    other.start()
                    other.join()
                print(asyncio.run(read()) == lock.token, end=" ")
            call(True)""", "True True")


class Finalizers(ProgramTest):
    def test_a_release_in_the_clients_own_thread(self):
        self.check("""
            import gc, holdfast, time
            gc.disable()
            client = holdfast.Client(address, observer=lambda _: gc.collect())
            class Guard:
                def __init__(self):
                    self.lock, self.cycle = client.lock(key + "1", auto_extend=True), self
                    self.lock.acquire()
                def __del__(self):
                    self.lock.release()
            def rows():
                with client.lock(key + "2", auto_extend=True):
                    yield
            cycle = [Guard(), rows()]
            next(cycle[1])
            cycle.append(cycle)
            del cycle
            for other in "3", "1", "2":
                with client.lock(key + other, wait=10):
                    pass""", "")

    def test_a_block_that_an_exit_handler_ends(self):
        self.check("""
            import atexit, holdfast
            atexit.register(holdfast.Client(address).lock(key).__enter__().__exit__, None, None, None)""", "")

    def test_calls_while_the_client_starts(self):
        """A finalizer or signal handler can run at any line, in any thread."""
        for call in "close", "ready":
            with self.subTest(call):
                self.check(f"""
                    import contextlib, holdfast, itertools, sys, threading
                    def trace(frame, *_):
                        if "/holdfast/" not in frame.f_code.co_filename:
                            return None
                        if next(lines) == step:
                            with contextlib.suppress(RuntimeError):  # in the client's own thread
                                client.{call}()
                        return trace
                    for step in range(80):
                        client, lines = holdfast.Client(address), itertools.count()
                        threading.settrace(trace)
                        sys.settrace(trace)
                        with contextlib.suppress(holdfast.ClosedError):
                            client.ready()
                        sys.settrace(None)
                        lines = itertools.repeat(-1)
                        client.close()
                    for thread in threading.enumerate()[1:]:
                        thread.join()""", "")

    def test_closing_a_generator_reports_its_loss_and_leaves_a_later_grant_alone(self):
        with holdfast.Client(self.node.address) as client:
            def rows():
                with lock:
                    yield

            lock, source = client.lock(self.key, lease=600), rows()
            with ThreadPoolExecutor(1) as pool:
                pool.submit(next, source).result()
            self.node.ask("/v1/admin/force-release", key=self.key, token=str(lock.token), reason="a test")
            await_that("the loss", lambda: not lock.held)
            with lock:
                self.assertRaises(holdfast.LockLostError, source.close)
                self.assertTrue(lock.held)


class Globals(ProgramTest):
    def test_a_frozen_clock(self):
        """Like freezegun, it replaces the function in every module."""
        self.check("""
            import holdfast, socket, time
            real, frozen = time.monotonic, time.monotonic() - 1000
            for module in list(sys.modules.values()):
                for name, value in list(vars(module).items()):
                    if value is real:
                        setattr(module, name, lambda: frozen)
            with holdfast.Client(address).lock(key, lease=600) as lock:
                print(lock.until > real(), end=" ")
            silent = socket.create_server(("127.0.0.1", 0))
            try:
                holdfast.Client("%s:%d" % silent.getsockname()).ready(0.1)
            except holdfast.NoActiveError:
                print("timed out")""", "True timed out")

    def test_a_client_is_not_passed_to_another_process(self):
        self.assertRaisesRegex(TypeError, "another process", pickle.dumps, holdfast.Client())
