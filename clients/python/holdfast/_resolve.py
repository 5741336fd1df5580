"""Name resolution that works, and delays nothing, while the program is ending.

asyncio resolves names in a thread pool. Python shuts those pools down as soon as the main thread returns, and waits for
their threads before it exits. A thread for each lookup also keeps a slow name from delaying others.
"""

import asyncio
import ipaddress
import socket
import threading
from concurrent.futures import Future
from typing import Any

LOOKUP_TIMEOUT = 30.0  # each name server that is down delays a lookup by 5 s

Resolved = list[tuple[Any, ...]]  # as from socket.getaddrinfo


def is_ip(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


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
