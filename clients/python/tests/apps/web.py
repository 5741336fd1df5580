"""An ASGI application with both clients, made at import as applications do."""

import asyncio
from typing import Any

import holdfast

tasks, threads = holdfast.AsyncClient.from_env(), holdfast.Client.from_env()


def in_thread(key: str) -> int:
    with threads.lock(key) as lock:
        return lock.token


async def app(scope: dict[str, Any], receive: Any, send: Any) -> None:
    async with tasks.lock(scope["path"]) as lock:
        await asyncio.sleep(0.001)
    token = await asyncio.to_thread(in_thread, scope["path"])
    loop = type(asyncio.get_running_loop()).__module__.split(".")[0]
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": f"{loop} {lock.token} {token}".encode()})
