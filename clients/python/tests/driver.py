"""Drives the client for the conformance suite: the asyncio face, or with --sync the other.

Commands come on the standard input and are answered on the standard output; docs/internals/writing-a-client.md describes both.
"""

from __future__ import annotations

import asyncio
import json
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1]))  # the client beside it, rather than one that is installed

import holdfast
from threads import in_own_thread

Command = dict[str, Any]

WORDS: list[tuple[type[BaseException], str]] = [  # the first that fits
    (asyncio.CancelledError, "cancelled"),
    (holdfast.ClosedError, "closed"),
    (holdfast.UnauthorizedError, "unauthorized"),
    (holdfast.MismatchError, "mismatch"),
    (holdfast.ServerError, "server"),
    (holdfast.NotAcquiredError, "not-acquired"),
    (holdfast.NoActiveError, "no-active"),
    (holdfast.LockLostError, "lost"),
    (holdfast.NotHeldError, "not-held"),
    (NotImplementedError, "unsupported"),
    (ValueError, "unsupported"),
]

writing = threading.Lock()


def say(**fields: Any) -> None:
    with writing:
        print(json.dumps(fields), flush=True)


def fail(id: int, error: BaseException) -> None:
    word = next((word for kind, word in WORDS if isinstance(error, kind)), None)
    if word is None:
        raise error
    code = {"code": error.code} if isinstance(error, holdfast.ServerError) else {}
    say(id=id, ok=False, error=word, message=str(error), **code)


def client_options(options: Command) -> dict[str, Any]:
    """Passes on what is there, so that the client's own defaults are tested."""
    names = {
        "ping_ms": "ping_interval",
        "ping_timeout_ms": "ping_timeout",
        "reconnect_ms": "reconnect",
        "release_retry_ms": "release_retry",
    }
    found = {name: options[option] / 1000 for option, name in names.items() if options.get(option)}
    found |= {name: options[name] for name in ("owner", "auth_token") if options.get(name)}
    return found | {"patient": options.get("patience", False), "follow": options.get("follow") != "configured"}


def lock_options(command: Command) -> dict[str, Any]:
    found: dict[str, Any] = {"shared": command.get("mode") == "shared"}
    if command.get("lease_ms"):
        found["lease"] = command["lease_ms"] / 1000
    if command.get("wait_ms") is not None:
        found["wait"] = command["wait_ms"] / 1000
    if command.get("max_hold_ms"):
        found["max_hold"] = command["max_hold_ms"] / 1000
    if command.get("ticket"):
        found["ticket"] = bytes.fromhex(command["ticket"])
    if command.get("auto_extend") is not None:
        found["auto_extend"] = command["auto_extend"]
    return found | {name: command[name] for name in ("slots", "weight", "bound", "resource") if command.get(name)}


def until_ms(lock: holdfast.Lock | holdfast.AsyncLock) -> int:
    return int((lock.until - time.monotonic()) * 1000 // 1)


class Driver:
    """Each command is a task. The client's calls are made by `call`, the one thing in which the faces differ."""

    def __init__(self, sync: bool) -> None:
        self.sync = sync
        self.client: Any = None
        self.acquires: dict[int, tuple[asyncio.Task[None], Any]] = {}
        self.blocks: dict[int, tuple[Callable[[], object], asyncio.Future[None]]] = {}  # what ends the work, and the outcome
        self.followers: dict[str, Any] = {}
        self.cancelled: set[int] = set()
        self.tasks: set[asyncio.Task[None]] = set()

    async def call(self, method: Callable[..., Any], *arguments: Any) -> Any:
        if self.sync:
            return await in_own_thread(method, *arguments)
        return await method(*arguments)

    async def run(self) -> None:
        while line := await in_own_thread(sys.stdin.readline):
            self.obey(json.loads(line))
        if self.client is not None:
            await self.call(self.client.close)
        for leave, _ in self.blocks.values():
            leave()
        await asyncio.gather(*(outcome for _, outcome in self.blocks.values()), return_exceptions=True)
        await asyncio.gather(*self.tasks)

    def obey(self, command: Command) -> None:
        id, op = command["id"], command["op"]
        if op == "new":
            options = client_options(command.get("options") or {})
            if self.sync:
                self.client = holdfast.Client(command["addrs"], **options).__enter__()  # connects
            else:
                self.client = holdfast.AsyncClient(command["addrs"], **options)
            say(id=id, ok=True, ops=["holders", "follow", "weight", "block", "max-hold", "pools", "extend-token"])
        elif self.client is None:
            fail(id, NotImplementedError("new comes first"))
        elif op == "acquire":
            lock = self.client.lock(
                command["key"],
                **lock_options(command),
                **({} if self.sync else {"cancel_on_loss": False}),
                on_lost=lambda _: say(event="lost", lock=id, reason="lost"),
            )
            self.acquires[id] = self.spawn(id, self.acquire(id, lock, bool(command.get("block")))), lock
        elif op == "cancel":
            self.cancel(command["target"])
            say(id=id, ok=True)
        elif op in ("ready", "ping"):
            self.spawn(id, self.conclude(id, self.client.ready))
        elif op in ("holders", "follow"):
            self.spawn(id, self.holders(id, op, command["key"]))
        elif op == "extend-token":
            self.spawn(id, self.conclude(id, self.client.extend, command["key"], command["token"], command["lease_ms"] / 1000))
        elif op == "disable":
            self.spawn(id, self.conclude(id, self.client.disable, command["key"], command["resource"], command["reason"]))
        elif op == "enable":
            self.spawn(id, self.conclude(id, self.client.enable, command["key"], command["resource"]))
        elif op == "close":
            self.spawn(id, self.conclude(id, self.client.close))
        else:
            self.spawn(id, self.with_lock(command))

    def spawn(self, id: int, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        async def run() -> None:
            try:
                await work
            except (Exception, asyncio.CancelledError) as error:
                fail(id, error)

        task = asyncio.create_task(run())
        self.tasks.add(task)
        return task

    async def conclude(self, id: int, method: Callable[..., Any], *arguments: Any) -> None:
        await self.call(method, *arguments)
        say(id=id, ok=True)

    async def acquire(self, id: int, lock: Any, block: bool) -> None:
        try:
            if block:
                await self.enter(id, lock)
            elif not await self.call(lock.acquire):
                raise holdfast.NotAcquiredError("not granted within the wait")
        except holdfast.NoActiveError as error:
            if isinstance(error.__context__, holdfast.NotAcquiredError):  # `acquire` raises the cause of a wait's end
                raise error.__context__ from None
            raise
        except holdfast.NotAcquiredError:
            if id in self.cancelled:
                raise asyncio.CancelledError from None
            raise
        say(id=id, ok=True, token=lock.token, until_ms=until_ms(lock), slot_numbers=lock.slot_numbers, resource=lock.resource or "")

    async def enter(self, id: int, lock: Any) -> None:
        """Returns once the work of a block has started."""
        loop = asyncio.get_running_loop()
        started: asyncio.Future[None] = loop.create_future()
        leave: Any = threading.Event() if self.sync else asyncio.Event()

        def in_thread() -> None:
            with lock:
                loop.call_soon_threadsafe(started.set_result, None)
                leave.wait()

        async def in_task() -> None:
            async with lock:
                started.set_result(None)
                await leave.wait()

        outcome = asyncio.ensure_future(in_own_thread(in_thread) if self.sync else in_task())
        self.blocks[id] = leave.set, outcome
        try:
            await asyncio.wait([started, outcome], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            outcome.cancel()
            raise
        if not started.done():
            await outcome

    async def holders(self, id: int, op: str, key: str) -> None:
        if op == "holders":
            found = await self.call(self.client.holders, key)
        else:
            if key not in self.followers:
                self.followers[key] = self.client.follow(key)
            follower = self.followers[key]
            found = await (in_own_thread(lambda: next(follower, None)) if self.sync else anext(follower, None))
        if found is None:
            raise holdfast.ClosedError("the follower has ended")
        listed = [
            {"owner": h.owner, "value": h.value, "token": h.token or 0, "weight": h.weight, "slot_numbers": h.slot_numbers,
             "resource": h.resource or ""}
            for h in found
        ]
        say(id=id, ok=True, holders=listed, total=found.total, slots_used=found.slots_used)

    def cancel(self, id: int) -> None:
        task, lock = self.acquires[id]
        if self.sync:
            self.cancelled.add(id)
            lock.cancel()
        else:
            task.cancel()

    async def with_lock(self, command: Command) -> None:
        id, op = command["id"], command["op"]
        if command.get("lock") not in self.acquires:
            raise NotImplementedError(op)
        task, lock = self.acquires[command["lock"]]
        await asyncio.wait([task])
        if op == "release" and command["lock"] in self.blocks:
            leave, outcome = self.blocks.pop(command["lock"])
            leave()
            await outcome
            say(id=id, ok=True)
        elif op == "release":
            await self.conclude(id, lock.release)
        elif op == "extend":
            await self.call(lock.extend, command["lease_ms"] / 1000 if command.get("lease_ms") else None)
            say(id=id, ok=True, until_ms=until_ms(lock))
        elif op == "held":
            say(id=id, ok=True, held=lock.held)
        else:
            raise NotImplementedError(op)


if __name__ == "__main__":
    asyncio.run(Driver(sync=sys.argv[1:] == ["--sync"]).run())
