"""Programs that gevent or eventlet patches, possibly after they have imported the client, as under `gunicorn --preload`."""

import itertools
import socket
import subprocess
import sys
import tempfile
import textwrap
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from nodes import PATIENCE, Node
from test_programs import ProgramTest

PATCHES = "from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"

APPLICATION = """
import holdfast, os
client = holdfast.Client(os.environ["ADDRESS"])
def app(environ, start_response):
    with client.lock("web", wait=20) as lock:
        start_response("200 OK", [])
        return [str(lock.token).encode()]
"""


class Preloaded(ProgramTest):
    def setUp(self):
        super().setUp()
        self.folder = self.enterContext(tempfile.TemporaryDirectory())

    def test_gunicorn(self):
        Path(self.folder, "site_app.py").write_text(APPLICATION)
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        options = f"--preload -k gevent --bind fd://{listener.fileno()} --log-level error site_app:app".split()
        env = {"ADDRESS": self.node.address, "PYTHONPATH": str(Path(__file__).resolve().parents[1]), "HOME": self.folder}
        command = [sys.executable, "-B", "-W", "ignore", "-m", "gunicorn", *options]
        server = subprocess.Popen(command, env=env, cwd=self.folder, pass_fds=[listener.fileno()])
        self.enterContext(server)
        self.addCleanup(server.terminate)

        def get(_):
            with urllib.request.urlopen(f"http://127.0.0.1:{listener.getsockname()[1]}/", timeout=PATIENCE) as response:
                return response.read()

        with ThreadPoolExecutor(8) as pool:  # they are all queued before the worker has started
            self.assertEqual(len(set(pool.map(get, range(8)))), 8)

    def test_a_fork_after_the_patch_and_the_first_use(self):
        for patch in PATCHES:
            with self.subTest(patch):
                self.check(f"""
                    import contextlib, io, warnings
                    warnings.showwarning = lambda *_: None
                    with contextlib.redirect_stderr(io.StringIO()):
                        {patch}
                    import holdfast, os, signal, time
                    client = holdfast.Client(address)
                    with client.lock(key) as parents:
                        if os.fork() == 0:
                            signal.alarm(40)
                            time.sleep(0.1)  # the parent's green threads run here too
                            with client.lock(key + " child", wait=20):
                                print(parents.held, flush=True)
                            os._exit(0)
                        os.wait()""", "False")

    def test_tls_and_a_host_name(self):
        cert, key = f"{self.folder}/cert.pem", f"{self.folder}/key.pem"
        options = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=DNS:localhost"
        subprocess.run([*options.split(), "-out", cert, "-keyout", key], check=True, capture_output=True)
        node = Node(HOLDFAST_TLS_CERT=cert, HOLDFAST_TLS_KEY=key)
        self.addCleanup(node.kill)
        for patch, before_fork in itertools.product(PATCHES, ("pass", "early.ready()")):
            with self.subTest(patch, before_fork=before_fork):
                self.check(f"""
                    import contextlib, holdfast, io, os, signal, ssl, threading, warnings
                    warnings.showwarning = lambda *_: None  # of the fork
                    address = "{node.address.replace("127.0.0.1", "localhost")}"
                    context = ssl.create_default_context(cafile="{cert}")
                    early, tokens = holdfast.Client(address, tls=context), set()
                    {before_fork}
                    if os.fork():
                        sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
                    signal.alarm(40)
                    with contextlib.redirect_stderr(io.StringIO()):  # it warns that it comes late
                        {patch}
                    os.environ.update(HOLDFAST_ADDRS=address, HOLDFAST_TLS_CA="{cert}")
                    def work(client):
                        with client.lock(key, wait=20) as lock:
                            tokens.add(lock.token)
                    clients = early, holdfast.Client(address, tls=context), holdfast.Client.from_env()
                    threads = [threading.Thread(target=work, args=[client]) for client in clients * 2]
                    for step in threading.Thread.start, threading.Thread.join:
                        for thread in threads:
                            step(thread)
                    print(len(tokens))""", "6")


class HiddenLoop(ProgramTest):
    """The client's event loop shares its system thread with the program's green threads."""

    def check_patched(self, script: str, output: str) -> None:
        for patch in PATCHES:
            with self.subTest(patch):
                prelude = f"import contextlib, io\nwith contextlib.redirect_stderr(io.StringIO()):\n    {patch}\n"
                self.check(prelude + textwrap.dedent(script), output)

    def test_no_green_thread_sees_it_while_it_waits_or_calls_back(self) -> None:
        self.check_patched("""
            import asyncio, greenlet, holdfast, threading, time
            seen, switches = set(), []
            def look():
                seen.add((asyncio._get_running_loop(), *sys.get_asyncgen_hooks()))
            def observer(event):  # it switches, as a handler of the log may
                thread = threading.Thread(target=look)
                thread.start()
                thread.join()
            def tracer(*switch):
                switches.append(switch)
            greenlet.settrace(tracer)
            clients = [holdfast.Client(address.replace("127.0.0.1", "localhost"), observer=observer) for _ in range(3)]
            for client in clients:
                client.status()
            for client in clients:
                with client.lock(key, wait=20):
                    look()
            for client in clients:
                client.close()
                look()
            print(seen, greenlet.gettrace() is tracer, len(switches) > 0)""", "{(None, None, None)} True True")

    def test_the_program_runs_a_loop_of_its_own(self) -> None:
        self.check_patched("""
            import asyncio, holdfast
            early, late = holdfast.Client(address), holdfast.Client(address)
            async def main():
                task = asyncio.current_task()
                with late.lock(key + " late", wait=20) as lock:
                    await asyncio.sleep(0)
                    lock.extend()
                print(asyncio.current_task() is task, end=" ")
            with early.lock(key, wait=20):
                asyncio.run(main())
            with late.lock(key, wait=20) as lock:
                print(lock.held)""", "True True")
