"""Whole programs: how they start, are interrupted and end."""

import socket
import subprocess
import sys
import textwrap

from nodes import NodeTest


class ProgramTest(NodeTest):
    def check(self, script: str, output: str) -> None:
        """The program prints that, warns of nothing, ends by itself and leaves no lock behind."""
        script = "import sys\naddress, key = sys.argv[1:]\n" + textwrap.dedent(script)
        command = [sys.executable, "-c", script, self.node.address, self.key]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertEqual((ended.returncode, ended.stdout.strip(), ended.stderr), (0, output, ""), ended.stderr)
        self.assertEqual(self.node.ask("/v1/locks")["items"], [])


class Programs(ProgramTest):
    def test_first_use_after_the_main_thread(self) -> None:
        self.check("""
            import holdfast, threading
            def work():
                threading.main_thread().join()
                with holdfast.Client(address.replace("127.0.0.1", "localhost")).lock(key, wait=20):
                    print("granted")
            threading.Thread(target=work).start()""", "granted")

    def test_first_use_in_an_exit_handler(self) -> None:
        self.check("""
            import atexit, holdfast
            @atexit.register
            def work():
                with holdfast.Client(address.replace("127.0.0.1", "localhost")).lock(key, wait=20):
                    print("granted")""", "granted")

    def test_a_name_is_resolved_when_no_thread_can_start(self) -> None:
        self.check("""
            import asyncio, holdfast, threading
            def refuse(thread):
                raise RuntimeError("can't start new thread")
            threading.Thread.start = refuse
            async def main():
                async with holdfast.AsyncClient(address.replace("127.0.0.1", "localhost")) as client, client.lock(key, wait=20):
                    print("granted")
            asyncio.run(main())""", "granted")

    def test_exit_handlers(self) -> None:
        self.check("""
            import atexit
            def again():
                lock.release()
                print(lock.acquire(), end=" ")
            atexit.register(lambda: lock.release())
            atexit.register(again)
            import holdfast
            atexit.register(again)
            lock = holdfast.Client(address).lock(key)
            lock.acquire()""", "True True")

    def test_the_end_of_asyncio_run(self) -> None:
        self.check("""
            import asyncio, holdfast
            client, tasks = holdfast.AsyncClient(address), []
            async def work(key):
                async with client.lock(key, lease=600):
                    await asyncio.sleep(600)
            async def main(steps):
                await client.ready()
                tasks.extend(asyncio.create_task(work(f"{key}{i % 3}")) for i in range(9))
                for _ in range(steps):
                    await asyncio.sleep(0 if steps < 9 else 0.01)
                tasks[-9].cancel()
            for steps in range(10):
                asyncio.run(main(steps))""", "")

    def test_an_interrupt_on_entry_to_any_function_but_exit(self) -> None:
        self.check("""
            import contextvars, holdfast, itertools
            sys.unraisablehook = lambda _: None  # Python drops an interrupt that hits a finalizer
            client = holdfast.Client(address)
            client.ready()
            def interrupt(frame, event, _):
                if frame.f_code is not holdfast.Lock.__exit__.__code__ and next(calls) == target:
                    raise KeyboardInterrupt
            def ran_to_the_end():
                global calls, kept
                calls, lock = itertools.count(), client.lock(key, lease=600)
                try:
                    sys.settrace(interrupt)
                    with lock:
                        pass
                except KeyboardInterrupt as error:
                    kept = error
                sys.settrace(None)
                with client.lock(key, wait=10):
                    return next(calls) <= target
            for target in itertools.count():
                # An interrupted block stays in its context until it is collected, and would add calls to the later rounds.
                if contextvars.Context().run(ran_to_the_end):
                    break
            print(target > 20)""", "True")

    def test_a_stuck_resolver_keeps_no_program_alive(self) -> None:
        self.check("""
            import asyncio, holdfast, socket, time
            socket.getaddrinfo = lambda *a, **k: time.sleep(600)
            client = holdfast.Client("locks.test")
            client.status()
            async def main():
                holdfast.AsyncClient("locks.test")
                await asyncio.sleep(0.05)
            asyncio.run(main())""", "")

    def test_stuck_lookups_do_not_delay_another_name(self) -> None:
        self.check("""
            import holdfast, socket, time
            real = socket.getaddrinfo
            socket.getaddrinfo = lambda host, *a: real("127.0.0.1", *a) if host == "locks.test" else time.sleep(600)
            stuck = holdfast.Client([f"stuck-{n}.test" for n in range(40)])  # more than a thread pool has threads
            stuck.status()
            with holdfast.Client(address.replace("127.0.0.1", "locks.test")).lock(key, wait=0):
                print("granted")""", "granted")

    def test_a_name_whose_first_address_never_responds(self) -> None:
        self.enterContext(socket.create_server(("127.0.0.2", int(self.node.address.split(":")[1]))))
        self.check("""
            import holdfast, socket
            real = socket.getaddrinfo
            def resolve(host, *a, **k):
                return [e for ip in (["127.0.0.2", "127.0.0.1"] if host == "locks.test" else [host]) for e in real(ip, *a, **k)]
            socket.getaddrinfo = resolve
            with holdfast.Client(address.replace("127.0.0.1", "locks.test")).lock(key, wait=0):
                print("granted")""", "granted")
