"""Uses what release 0839d18 added to the Python client."""
import asyncio
import sys
import uuid

import holdfast

addresses = sys.argv[1].split(",")
key = f"python/{uuid.uuid4()}"  # it stays held

with holdfast.Client(addresses) as client:
    done = client.try_with_lock(key, lambda lock: lock.token, hold_at_least=600, owner="request\n7")
    assert isinstance(done, holdfast.TryResult)
    assert done and done.outcome == "done" and done.error is None and done.get() > 0
    assert [holder.owner for holder in client.holders(key)] == ["request_7"]


async def work(lock):
    sys.exit("the key was released at once")


async def try_again():
    async with holdfast.AsyncClient(addresses) as client:
        return await client.try_with_lock(key, work)


busy = asyncio.run(try_again())
assert not busy and busy.outcome == "busy" and isinstance(busy.error, holdfast.NotAcquiredError)
