"""Runs blocking calls, which may wait for each other, from a coroutine."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any


async def in_own_thread[T](function: Callable[..., T], *arguments: Any) -> T:
    """A shared ThreadPoolExecutor can overcount its idle threads, and then queues a call behind those that block."""
    pool = ThreadPoolExecutor(1)
    result = pool.submit(function, *arguments)
    pool.shutdown(wait=False)
    return await asyncio.wrap_future(result)
