"""Uses what release 09cad89 added to the Python API."""
import asyncio
import os
import sys

import holdfast

os.environ["HOLDFAST_ADDRS"] = sys.argv[1]
assert issubclass(holdfast.UpgradeNeededError, holdfast.HoldfastError)

with holdfast.Client.from_env(owner="compat") as client:
    follower = client.follow("python")
    with client.lock("python", value="10.0.0.1:80") as leader:
        assert leader.slot is None and leader.locked() and client.locked("python")
        holders = client.holders("python")
        assert holders.total == 1 and not holders.shared
        assert [(h.owner, h.value, h.token, h.slot) for h in holders] == [("compat", "10.0.0.1:80", leader.token, None)]
        assert next(follower)[0].value == "10.0.0.1:80"
    assert not next(follower) and not client.locked("python")
    follower.close()

    with client.lock("python", slots=3) as first, client.lock("python", slots=2, resize=True) as second:
        assert (first.slot, second.slot) == (0, 1)
        assert client.holders("python").slots == 2

    lock = client.lock("python", lease=3600)
    lock.acquire()
    with holdfast.Client.from_env() as other:
        other.extend("python", lock.token, 60, at_least=True)
        assert other.holders("python")[0].remaining > 60
        assert other.extend("python", lock.token, 60) <= 60
        other.release("python", lock.token)
        assert not other.locked("python")


async def follow():
    async with holdfast.AsyncClient.from_env() as client:
        follower = client.follow("python")
        async with client.lock("python", slots=2, value="v") as lock:
            assert lock.slot == 0 and await lock.locked()
            assert [(h.value, h.slot) for h in await client.holders("python")] == [("v", 0)]
            assert (await follower.__anext__())[0].token == lock.token
        assert not await follower.__anext__()
        await follower.aclose()


asyncio.run(follow())
