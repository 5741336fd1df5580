"""Name resolution that works, and delays nothing, while the program is ending.

asyncio resolves names in a thread pool. Python shuts those pools down as soon as the main thread returns, and waits for
their threads before it exits.
"""

import asyncio
import ipaddress
import socket
import threading
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import Any

Resolved = list[tuple[Any, ...]]  # as from socket.getaddrinfo


def is_ip(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def ip_of(family: int, address: tuple[Any, ...]) -> str:
    """Returns the IP address of a socket address, with its scope if it has one."""
    return f"{address[0]}%{address[3]}" if family == socket.AF_INET6 and address[3] else str(address[0])


async def resolve(host: str, port: int) -> Resolved:
    found: Future[Resolved] = Future()
    found.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            # By position: eventlet's replacement has other parameter names.
            found.set_result(list(socket.getaddrinfo(host, port, socket.AF_UNSPEC, socket.SOCK_STREAM)))
        except Exception as error:
            found.set_exception(error)

    if is_ip(host):
        look_up()
    else:
        try:
            threading.Thread(target=look_up, name="holdfast resolver", daemon=True).start()
        except RuntimeError:  # the process has reached its limit of threads
            look_up()
    return await asyncio.wrap_future(found)


@asynccontextmanager
async def until_resolved(lookup: asyncio.Task[Resolved]) -> AsyncIterator[None]:
    """Interrupts its block with a TimeoutError if the lookup succeeds."""

    async def watch() -> None:
        await asyncio.wait([lookup])
        if not lookup.cancelled() and lookup.exception() is None:
            limit.reschedule(0)

    async with asyncio.timeout(None) as limit:
        watcher = asyncio.create_task(watch())
        try:
            yield
        finally:
            watcher.cancel()
