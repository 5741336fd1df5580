"""Uses the pytest fixture and the test server of release 565e260."""
import asyncio

import pytest

import holdfast
import holdfast.testing


def test_fixture(holdfast_server):
    with holdfast_server.client(owner="ann").lock("job") as lock:
        holdfast_server.start_outage()
        assert [(holder.owner, holder.token) for holder in holdfast_server.holders("job")] == [("ann", lock.token)]
        holdfast_server.end_outage()
    assert not holdfast_server.holders("job")


def test_own_server():
    async def take_over(server):
        async def wait(client):
            async with client.lock("job"):
                pass

        async with server.async_client() as client:
            waiter = asyncio.create_task(wait(client))
            await asyncio.to_thread(server.wait_queued, "job", 1, timeout=60)
            server.expire("job")
            await waiter

    with holdfast.testing.Server() as server, holdfast.Client([server.address]) as client:
        with pytest.raises(holdfast.LockLostError), client.lock("job"):
            asyncio.run(take_over(server))
