"""Uses the Python API of release 95ec05d."""
import asyncio
import sys
import time
from unittest import TestCase

import holdfast

raises = TestCase().assertRaises
addresses = sys.argv[1].split(",")

with holdfast.Client(addresses, owner="compat") as client:
    client.ready(timeout=30)
    with client.lock("python", lease=60) as first:
        token = first.token
        assert first.held and first.key == "python"
        assert client.lock("python").acquire(wait=0) is False
        with raises(holdfast.NotAcquiredError), client.lock("python", wait=0.01):
            pass
        first.extend(3600)
        assert first.remaining > 60
        first.extend(60)
        assert first.until <= time.monotonic() + 60
    assert not first.held

    for mode in ({"shared": True}, {"slots": 2}):
        with client.lock("python", wait=0, **mode), client.lock("python", wait=0, **mode), raises(holdfast.MismatchError):
            client.lock("python", slots=3).acquire(wait=0)

    for option in ({"bound": True}, {"auto_extend": True}, {"ticket": b"0123456789abcdef", "lease": 30}):
        lock = client.lock("python", **option)
        assert lock.acquire(wait=0) is True
        lock.extend(60)
        assert lock.held
        lock.release()

    assert client.lead("python", lambda lock: lock.token) > token
    assert isinstance(client.status(), holdfast.Status)

with raises(holdfast.ClosedError):
    client.lock("python").acquire()


async def hand_off():
    async with holdfast.AsyncClient(addresses) as client:
        contended = asyncio.Event()
        waiter = client.lock("python")
        async with client.lock("python", on_contended=lambda *_: contended.set()) as holder:
            token = holder.token
            granted = asyncio.ensure_future(waiter.acquire(wait=60))
            await contended.wait()
            await holder.extend(60)
        assert await granted is True
        assert waiter.token > token
        await waiter.release()


asyncio.run(hand_off())
