"""A fork in C, as by uWSGI, which runs none of Python's fork hooks."""

import textwrap

from test_programs import ProgramTest

PRELUDE = """
import asyncio, ctypes, holdfast, os, signal, socket

def fork(client):
    '''Parks the client's thread first. Without the hooks, a thread that wants the GIL would leave it broken in the child.'''
    parked, resume = os.pipe(), os.pipe()
    if isinstance(client, holdfast.Client):
        libc, byte = ctypes.CDLL(None), ctypes.create_string_buffer(1)
        sys.setswitchinterval(100)  # it keeps the GIL until its read, and then never asks for it
        client._start().soon(lambda: (ctypes.PyDLL(None).write(parked[1], byte, 1), libc.read(resume[0], byte, 1)))
        os.read(parked[0], 1)
    if ctypes.PyDLL(None).fork() == 0:
        signal.alarm(20)
        return True
    status = os.wait()[1]
    os.write(resume[1], b"x")
    assert status == 0, status
    return False

def end(*results):
    print(*results, end=" ", flush=True)
    os._exit(0)

def error_of(call):
    try:
        call()
    except holdfast.HoldfastError as error:
        return type(error).__name__
"""


class ForkInC(ProgramTest):
    def check_child(self, child: str, output: str) -> None:
        """Runs the code in a child that was forked under a lock. The parent must keep that lock."""
        child = textwrap.indent(textwrap.dedent(child), " " * 8)
        self.check(f"""{PRELUDE}
client = holdfast.Client(address)
with client.lock(key) as lock:
    while any(each.state != "connected" for each in client.status().connections):
        pass
    descriptors = [connection.fileno for connection in client._start().core.roster.connections()]
    if fork(client):\n{child}
    lock.extend()
    print("kept")""", f"{output} kept")

    def test_the_child_takes_locks(self) -> None:
        self.check_child("""
            with client.lock(key + " child", wait=20):
                busy = not client.lock(key).acquire(wait=0)
            end(busy)""", "True")

    def test_the_child_does_not_hold_its_parents_lock(self) -> None:
        for first_use, output in ("lock.held", "False"), ("lock.remaining", "0.0"), ("client.close()", "None"):
            with self.subTest(first_use):
                self.check_child(f"end({first_use})", output)
        for method in "release", "extend":
            with self.subTest(method):
                self.check_child(f"end(error_of(lock.{method}))", "LockLostError")

    def test_the_child_closes_only_its_parents_sockets(self) -> None:
        self.check_child("""
            import stat
            def is_socket(descriptor):
                return stat.S_ISSOCK(os.fstat(descriptor).st_mode)
            reused, inherited = descriptors
            own = socket.socket()
            os.dup2(own.fileno(), reused)
            lock.held
            end(is_socket(reused), is_socket(inherited))""", "True False")

    def test_an_async_client(self) -> None:
        self.check(PRELUDE + textwrap.dedent("""
            client, loop = holdfast.AsyncClient(address), asyncio.new_event_loop()
            async def take(key):
                lock = client.lock(key)
                await lock.acquire()
                return lock
            async def child():
                await (await take(key + " child")).release()
            lock = loop.run_until_complete(take(key))
            if fork(client):
                asyncio.run(child())
                end(lock.held)
            loop.run_until_complete(lock.release())
            loop.run_until_complete(client.close())
            loop.close()"""), "False")
