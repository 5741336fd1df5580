"""The samples for FastAPI, Django and pytest. The interpreter must have the packages of tools/runtimes/tools.txt."""

import asyncio
import importlib
import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import types
import unittest
from contextlib import chdir, closing
from pathlib import Path
from typing import Any
from unittest import mock

import holdfast
from holdfast.testing import Server
from nodes import PATIENCE, REPOSITORY, SERVER, await_that

KEY = "accounts/1"

library = importlib.import_module


def sql(statement: str) -> list[Any]:
    with closing(sqlite3.connect("accounts.db", isolation_level=None)) as db:
        return db.execute(statement).fetchall()


def balance() -> Any:
    return sql("SELECT balance FROM account")[0][0]


class HandlerTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch.dict(os.environ, HOLDFASTD=SERVER, clear=True))
        self.server = self.enterContext(Server())
        os.environ["HOLDFAST_ADDRS"] = self.server.address
        self.enterContext(chdir(self.enterContext(tempfile.TemporaryDirectory())))
        sql("CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER)")
        sql("INSERT INTO account VALUES (1, 0)")

    def load(self, name: str, changes: dict[str, str]) -> Any:
        """Imports a sample with some of its text replaced."""
        source = (REPOSITORY / f"examples/service/python/{name}.py").read_text()
        for old, new in changes.items():
            self.assertIn(old, source)
            source = source.replace(old, new)
        module = types.ModuleType(name)
        exec(source, vars(module))
        return module

    async def post(self) -> int:
        raise NotImplementedError

    async def check_increments(self) -> None:
        with self.server.client().lock(KEY):
            requests = asyncio.gather(*(self.post() for _ in range(4)))
            await asyncio.to_thread(self.server.wait_queued, KEY, 4)
        self.assertEqual((await requests, balance()), (4 * [200], 4))

    async def check_busy(self) -> None:
        with self.server.client().lock(KEY):
            self.assertEqual((await self.post(), balance()), (409, 0))

    async def check_rollback(self) -> None:
        self.assertEqual((await self.post(), balance(), self.server.holders(KEY)), (500, 0, []))

    async def balance_at_release(self) -> Any:
        """Returns what the next holder could read after one deposit."""
        seen = []
        release = holdfast._hold.Hold.release

        async def read_and_release(hold: Any) -> None:
            seen.append(balance())
            await release(hold)

        with mock.patch.object(holdfast._hold.Hold, "release", read_and_release):
            self.assertEqual((await self.post(), balance()), (200, 1))
        return seen[0]


class FastAPI(HandlerTest):
    def start(self, changes: dict[str, str]) -> None:
        self.sample = self.load("fastapi_app", changes)
        self.addAsyncCleanup(self.sample.locks.close)

    async def post(self, path: str = "/deposit/1") -> int:
        httpx = library("httpx")
        async with httpx.AsyncClient(transport=httpx.ASGITransport(self.sample.app, raise_app_exceptions=False)) as web:
            return int((await web.post("http://app.test" + path)).status_code)

    def replace_commit(self, commit: object) -> None:
        self.enterContext(mock.patch("aiosqlite.Connection.commit", commit))

    async def test_all_increments_count(self) -> None:
        self.start({})
        await self.check_increments()

    async def test_busy(self) -> None:
        self.start({"wait=10": "wait=0"})
        await self.check_busy()

    async def test_it_commits_before_the_release(self) -> None:
        self.start({})
        self.assertEqual(await self.balance_at_release(), 1)

    async def test_a_key_function_keeps_the_signature_of_a_handler(self) -> None:
        self.start({})
        seen = []

        @self.sample.app.post("/task/{account}")
        @self.sample.locks.lock(lambda account, **_: f"accounts/{account}")
        async def task(account: int, amount: int = 1) -> None:
            seen.append((amount, len(self.server.holders(KEY))))

        @self.sample.app.post("/thread/{account}")
        @self.server.client().lock(lambda account, **_: f"accounts/{account}")
        def thread(account: int, amount: int = 1) -> None:
            seen.append((amount, len(self.server.holders(KEY))))

        statuses = [await self.post(path) for path in ("/task/01", "/thread/1?amount=5", "/task/x", "/thread/x")]
        self.assertEqual((statuses, seen), ([200, 200, 422, 422], [(1, 1), (5, 1)]))

    async def test_a_dependency_would_commit_after_the_release(self) -> None:
        session = (
            "from contextlib import nullcontext\nfrom fastapi import Depends\n"
            "async def session():\n async with aiosqlite.connect('accounts.db') as db:\n  yield db\n  await db.commit()\n"
        )
        self.start({
            'aiosqlite.connect("accounts.db") as db': "nullcontext()",
            "await db.commit()": "",
            "account_id: int": "account_id: int, db=Depends(session)",
            "@app.post": session + "@app.post",
        })
        self.assertEqual(await self.balance_at_release(), 0)

    async def test_failure_loss_and_cancellation_roll_back(self) -> None:
        async def lose(_: object) -> None:
            self.server.expire(KEY)
            await asyncio.sleep(PATIENCE)

        async def cancel(_: object) -> None:
            request.cancel()
            await asyncio.sleep(PATIENCE)

        self.start({})
        for commit in mock.AsyncMock(side_effect=LookupError), lose:
            self.replace_commit(commit)
            await self.check_rollback()
        self.replace_commit(cancel)
        request = asyncio.create_task(self.post())
        await asyncio.wait([request])
        self.assertEqual((request.cancelled(), balance(), self.server.holders(KEY)), (True, 0, []))
        sql("BEGIN EXCLUSIVE")  # no transaction is left open

    async def test_a_waiter_leaves_the_thread_pool_free(self) -> None:
        self.start({})
        self.sample.app.post("/threaded")(lambda: None)
        library("anyio.to_thread").current_default_thread_limiter().total_tokens = 1
        with self.server.client().lock(KEY):
            waiter = asyncio.create_task(self.post())
            await asyncio.to_thread(self.server.wait_queued, KEY, 1)
            self.assertEqual(await self.post("/threaded"), 200)
        self.assertEqual(await waiter, 200)


class Django(HandlerTest):
    @classmethod
    def setUpClass(cls) -> None:
        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "accounts.db", "ATOMIC_REQUESTS": True}
        library("django.conf").settings.configure(DATABASES={"default": database}, SECRET_KEY="test")
        library("django").setup()

    def start(self, changes: dict[str, str]) -> None:
        self.sample = self.load("django_app", changes)
        self.addCleanup(self.sample.locks.close)
        self.addCleanup(library("django.apps").apps.all_models.pop, "accounts")
        self.enterContext(library("django.test").override_settings(ROOT_URLCONF=self.sample))

    async def post(self) -> int:
        def post() -> int:
            with closing(library("django.db").connection):
                return int(library("django.test").Client(raise_request_exception=False).post("/deposit/1").status_code)

        return await asyncio.to_thread(post)

    async def test_all_increments_count(self) -> None:
        self.start({})
        await self.check_increments()

    async def test_busy(self) -> None:
        self.start({"wait=10": "wait=0"})
        await self.check_busy()

    async def test_it_commits_before_the_release(self) -> None:
        self.start({})
        self.assertEqual(await self.balance_at_release(), 1)

    async def test_atomic_requests_would_commit_after_the_release(self) -> None:
        self.start({"@transaction.non_atomic_requests": "", "durable=True": ""})
        self.assertEqual(await self.balance_at_release(), 0)

    async def test_an_outer_transaction_is_refused(self) -> None:
        self.start({"@transaction.non_atomic_requests": ""})
        with self.assertLogs("django.request") as logs:
            await self.check_rollback()
        self.assertIn("durable atomic block", logs.output[0])

    async def test_failure_and_loss_roll_back(self) -> None:
        def lose(lock: holdfast.Lock) -> None:
            self.server.expire(KEY)
            await_that("the loss", lambda: not lock.held)

        self.start({"account.save()": "account.save(); after_save(lock)"})
        for fault in LookupError, lose:
            self.sample.after_save = mock.Mock(side_effect=fault)
            await self.check_rollback()
            self.sample.after_save.assert_called_once()


class MethodDecorator(HandlerTest):
    async def test_each_call_holds_the_key_of_its_arguments(self) -> None:
        method_decorator = library("django.utils.decorators").method_decorator
        client = self.server.client()
        async_client = await self.enterAsyncContext(holdfast.AsyncClient(self.server.address))

        class Shop:
            prefix = "orders"

            @method_decorator(client.lock(lambda order_id, carrier: f"orders/{order_id}"))
            def ship(self, order_id: int, carrier: str = "post") -> bool:
                return client.locked("orders/7")

            @method_decorator(async_client.lock(lambda self, order_id: f"{self.prefix}/{order_id}"))
            async def cancel(self, order_id: int) -> bool:
                return client.locked("orders/7")

        self.assertEqual([Shop().ship(7, "courier"), Shop().ship(order_id=7), await Shop().cancel(7)], [True] * 3)


class Conftest(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch.dict(os.environ, HOLDFASTD=SERVER))
        self.developers = self.enterContext(Server())
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()), "project")
        shutil.copytree(REPOSITORY / "examples/testing/python", self.folder)

    def pytest(self, *arguments: str, **variables: str) -> str:
        env = {
            "HOLDFASTD": SERVER,
            "HOLDFAST_ADDRS": self.developers.address,
            "PYTHONPATH": str(REPOSITORY / "clients/python"),
            "PYTEST_PLUGINS": "pytest_holdfast",  # loaded after those of -p, as an installed plugin is
            **variables,
        }
        command = [sys.executable, "-Bm", "pytest", "-Werror", "--disable-plugin-autoload", *arguments]
        run = subprocess.run(command, cwd=self.folder, env=env, capture_output=True, text=True, timeout=3 * PATIENCE)
        return run.stdout + run.stderr

    def test_the_recipe_replaces_the_developers_environment(self) -> None:
        output = self.pytest(HOLDFAST_AUTH_TOKEN="a-secret", HOLDFAST_TLS="true", HOLDFAST_TLS_CA="missing.crt")
        self.assertIn("= 4 passed", output)
        self.assertEqual(self.developers.holders("jobs/sync"), [])

    def test_an_earlier_import_stops_the_run(self) -> None:
        self.assertIn("app was imported before conftest.py", self.pytest("-p", "app"))

    def test_as_a_plugin_it_precedes_that_import(self) -> None:
        (self.folder / "conftest.py").rename(self.folder / "locks_plugin.py")
        page = (REPOSITORY / "docs/reference/testing.md").read_text("utf-8")
        (self.folder / "pytest.ini").write_text(page.partition("```ini\n")[2].partition("```")[0])
        self.assertIn("= 4 passed", self.pytest("-p", "app"))

    def test_the_plugin_alone_redirects_nothing(self) -> None:
        self.assertIn("= 1 failed", self.pytest("--noconftest", "-k", "keeps_its_key"))
        self.assertEqual(len(self.developers.holders("jobs/sync")), 1)
