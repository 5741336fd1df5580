"""The clients under real frameworks. The interpreter must have the libraries of tools/runtimes/libraries.txt."""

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

from nodes import PATIENCE, NodeTest, await_that
from test_programs import ProgramTest

HERE = Path(__file__).resolve().parent


class Frameworks(NodeTest):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": f"{HERE.parent}{os.pathsep}{HERE / 'apps'}",
            "PYTHONDONTWRITEBYTECODE": "1",
            "HOLDFAST_ADDRS": self.node.address,
            "BROKER": str(self.folder / "broker"),
        }

    def start(self, *command: str, **options: Any) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(command, env=self.env, cwd=self.folder, start_new_session=True, **options)

        def kill() -> None:
            if process.poll() is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()

        self.addCleanup(kill)
        return process

    def test_uvicorn_with_two_workers_on_uvloop(self) -> None:
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        options = f"--fd {listener.fileno()} --workers 2 --loop uvloop --lifespan off --log-level warning".split()
        server = self.start(sys.executable, "-m", "uvicorn", *options, "web:app", pass_fds=[listener.fileno()])

        def get(_: int) -> Any:
            with urllib.request.urlopen(f"http://127.0.0.1:{listener.getsockname()[1]}/web", timeout=PATIENCE) as response:
                return response.read().decode().split()

        with ThreadPoolExecutor(8) as pool:
            loops, tokens, more_tokens = zip(*pool.map(get, range(24)))
        self.assertEqual((set(loops), len({*tokens, *more_tokens})), ({"uvloop"}, 48))
        server.terminate()
        self.assertEqual(server.wait(PATIENCE), 0)

    def check_celery(self, pool: str, forks: bool) -> None:
        """The worker takes a lock before its pool starts: forked children must neither hold nor disturb it."""
        self.start("redis-server", "--port", "0", "--unixsocket", self.env["BROKER"], "--save", "", stdout=subprocess.DEVNULL)
        await_that("the broker", Path(self.env["BROKER"]).exists)
        options = f"--pool {pool} --concurrency 2 --without-mingle --without-gossip --without-heartbeat".split()
        self.env["C_FORCE_ROOT"] = "true"
        worker = self.start(sys.executable, "-m", "celery", "--quiet", "--app", "worker", "worker", *options)
        results = sorted(json.loads(subprocess.check_output([sys.executable, "-m", "worker"], env=self.env, timeout=90)))
        tokens, starts, ends, parent_held = zip(*results)
        self.assertEqual((len(set(tokens)), set(parent_held)), (8, {not forks}))
        self.assertTrue(all(end <= start for end, start in zip(ends, starts[1:])), results)
        (holder,) = self.node.ask("/v1/lock?key=parent")["holders"]
        worker.terminate()
        self.assertEqual(worker.wait(PATIENCE), 0)
        self.node.ask("/v1/admin/force-release", key="parent", token=str(holder["token"]), reason="a test")

    def test_celery_prefork(self) -> None:
        self.check_celery("prefork", forks=True)

    def test_celery_gevent(self) -> None:
        self.check_celery("gevent", forks=False)

    def test_celery_eventlet(self) -> None:
        self.check_celery("eventlet", forks=False)


class EventLoops(ProgramTest):
    def test_green_threads(self) -> None:
        for patch in "from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()":
            with self.subTest(patch):
                self.check(f"""
                    import contextlib, io
                    with contextlib.redirect_stderr(io.StringIO()):  # eventlet complains of itself and of the standard library
                        {patch}
                    import holdfast, time
                    from concurrent.futures import ThreadPoolExecutor
                    clients = [holdfast.Client(address) for _ in range(3)]
                    def work(client):
                        with client.lock(key, wait=20, on_contended=lambda _: None) as lock:
                            time.sleep(0.01)
                            lock.extend()
                            return lock.token
                    with ThreadPoolExecutor(6) as pool:
                        tokens = set(pool.map(work, clients * 2))
                    clients[0].close()
                    clients[1].close()
                    print(len(tokens | {{work(clients[2])}}))""", "7")

    def test_uvloop(self) -> None:
        """Its timers fire early, and its transports are not asyncio's."""
        self.check("""
            import asyncio, holdfast, os, time, uvloop, warnings
            warnings.filterwarnings("ignore", ".* is multi-threaded, use of fork", module="__main__")
            warnings.filterwarnings("ignore", ".*(EventLoopPolicy|set_event_loop_policy)' is deprecated", module="__main__")
            asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())  # for the whole process, unlike uvloop.run
            with holdfast.Client(address) as client, client.lock(key):
                pass
            client, tasks = holdfast.AsyncClient(address), []
            async def work():
                async with client.lock(key, lease=600):
                    await asyncio.sleep(600)
            async def main():
                async with client.lock(key, bound=True) as lock:
                    print(await client.lock(key).acquire(wait=0.01), end=" ")
                    if os.fork() == 0:
                        os._exit(lock.held)
                    print(os.wait()[1], end=" ")
                    await lock.extend()
                time.sleep(0.05)  # the loop's own clock falls behind
                began = time.monotonic()
                await holdfast._waiting.Bell().wait(began + 0.0204)
                print(time.monotonic() >= began + 0.0204)
                tasks.extend(asyncio.create_task(work()) for _ in range(3))
                await asyncio.sleep(0.01)
            asyncio.run(main())""", "False 0 True")
