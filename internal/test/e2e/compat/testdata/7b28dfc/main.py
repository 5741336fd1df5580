"""Uses what release 7b28dfc added to the Python API."""
import asyncio
import sys
from datetime import timedelta

import holdfast

addresses = sys.argv[1].split(",")
keys = ["python", "python/2"]

with holdfast.Client(addresses, ping_interval=timedelta(seconds=5)) as client:
    with client.lock_all(keys, lease=timedelta(minutes=1)) as both:
        assert sorted(both.tokens) == keys
        both.extend(timedelta(hours=1))
        assert both.remaining > 60
        assert client.lock("python/2").acquire(wait=timedelta(0)) is False


async def lock_all():
    async with holdfast.AsyncClient(addresses) as client, client.lock_all(keys, wait=timedelta(0)) as both:
        assert both.held and sorted(both.tokens) == keys


asyncio.run(lock_all())
