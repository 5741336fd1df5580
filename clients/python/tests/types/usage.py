"""Programs that work, and that type checkers must therefore accept. It is not run."""

import asyncio
import contextlib
import os
import ssl
import uuid
from collections.abc import Awaitable, Coroutine
from datetime import timedelta
from typing import Any, Literal, assert_type

import holdfast


class Mine(holdfast.Client):
    pass


class MyAsync(holdfast.AsyncClient):
    pass


def options(context: ssl.SSLContext, wait: float | None) -> None:
    holdfast.Client(("a", "b"), owner=os.environ.get("OWNER"), tls=context, reconnect=timedelta(seconds=1), observer=print)
    holdfast.Client.from_env(addresses="a").lock("k", lease=1, wait=wait, on_lost=lambda lock: lock.key)
    for owner in "a", 1, uuid.uuid4(), None:
        holdfast.Client().lock("k", owner=owner)
    assert_type(holdfast.__version__.upper(), str)


def threads(client: holdfast.Client) -> int:
    with Mine.from_env() as mine:
        assert_type(mine, Mine)

    @client.lock("k")
    def job(number: int, *, name: str = "") -> str:
        return name * number

    class Service:
        @client.lock("k")
        def method(self, number: int) -> int:
            return number

        @client.lock(lambda order_id, **_: f"orders/{order_id}")
        def ship(self, order_id: int) -> bool:
            return order_id > 0

    assert_type(Service().ship(order_id=1), bool)
    Service().ship("1")  # type: ignore[arg-type]  # mypy reports this comment if the signature is lost
    assert_type(job(1, name="a"), str)
    assert_type(Service().method(1), int)
    assert_type(client.lead("k", lambda lock: lock.token), int)
    result = client.try_with_lock("k", lambda lock: lock.token, wait=None, hold_at_least=timedelta(minutes=4))
    assert_type(result, holdfast.TryResult[int])
    assert_type(result.outcome, Literal["done", "busy", "unavailable", "lost"])
    assert_type(result.error, holdfast.HoldfastError | None)
    assert_type(result.get(), int)
    with contextlib.ExitStack() as stack:
        assert_type(stack.enter_context(client.lock_all({"a", "b"})).tokens, dict[str, int])
        for holders in stack.enter_context(contextlib.closing(client.follow("k"))):
            assert_type((holders.total, holders[0].token), tuple[int, int | None])
    manager: contextlib.AbstractContextManager[holdfast.Lock] = client.lock("k")
    with manager, client.lock("k") as lock:
        return lock.token  # a block swallows no exception


async def tasks(client: holdfast.AsyncClient, plain: Awaitable[int]) -> int:
    async with MyAsync.from_env() as mine:
        assert_type(mine, MyAsync)

    async def told(lock: holdfast.AsyncLock) -> None:
        await lock.release()

    @client.lock("k", on_lost=told, on_contended=lambda lock: lock.waiters)
    async def job(number: int) -> int:
        return number

    @client.lock(lambda order_id: f"orders/{order_id}")
    async def ship(order_id: int) -> bool:
        return order_id > 0

    assert_type(await ship(1), bool)
    call: Coroutine[Any, Any, int] = job(1)
    assert_type(await asyncio.create_task(call), int)
    assert_type(await asyncio.create_task(client.lock("k").acquire(wait=0)), bool)
    assert_type(await client.lead("k", lambda _: plain), int)
    assert_type(await client.try_with_lock("k", told, cancel_on_loss=False), holdfast.TryResult[None])
    assert_type((await client.try_with_lock("k", lambda lock: job(lock.token))).get(), int)
    async with contextlib.AsyncExitStack() as stack:
        assert_type(await stack.enter_async_context(client.lock("k")), holdfast.AsyncLock)
        async for holders in await stack.enter_async_context(contextlib.aclosing(client.follow("k"))):
            assert_type(holders, holdfast.Holders)
    try:
        async with client.lock("k") as lock:
            return lock.token
    except holdfast.LockLostError as error:
        assert_type(error.reason, str)
        raise
