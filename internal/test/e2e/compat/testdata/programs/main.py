"""Uses the Python client and its test kit as the previous release's manual describes them. pytest runs it."""

import asyncio
import os
import socket
import time
from datetime import timedelta

import pytest

import holdfast
import holdfast.testing

ADDRESSES = os.environ["HOLDFAST_ADDRS"].split(",")


@pytest.fixture
def client():
    with holdfast.Client.from_env(owner="compat") as client:
        client.ready(timeout=30)
        yield client


def test_lock(client):
    with client.lock("lock", lease=60) as first:
        token = first.token
        assert first.held and first.key == "lock"
        assert client.lock("lock").acquire(wait=0) is False
        with pytest.raises(holdfast.NotAcquiredError), client.lock("lock", wait=0.01):
            pass
        first.extend(3600)
        assert first.remaining > 60
        first.extend(60)
        assert first.until <= time.monotonic() + 60
    assert not first.held
    assert client.lead("lock", lambda lock: lock.token) > token
    assert isinstance(client.status(), holdfast.Status)
    client.close()
    with pytest.raises(holdfast.ClosedError):
        client.lock("lock").acquire()


def test_options(client):
    for mode in ({"shared": True}, {"slots": 2}):
        first, second = client.lock("options", wait=0, **mode), client.lock("options", wait=0, **mode)
        with first, second, pytest.raises(holdfast.MismatchError):
            client.lock("options", slots=3).acquire(wait=0)

    for option in ({"bound": True}, {"auto_extend": True}, {"ticket": b"0123456789abcdef", "lease": 30}):
        lock = client.lock("options", **option)
        assert lock.acquire(wait=0) is True
        lock.extend(60)
        assert lock.held
        lock.release()


def test_several_keys_and_timedeltas():
    keys = ["all/1", "all/2"]
    client = holdfast.Client(ADDRESSES, ping_interval=timedelta(seconds=5))
    with client, client.lock_all(keys, lease=timedelta(minutes=1)) as both:
        assert sorted(both.tokens) == keys
        both.extend(timedelta(hours=1))
        assert both.remaining > 60
        assert client.lock("all/2").acquire(wait=timedelta(0)) is False


def test_holders(client):
    follower = client.follow("holders")
    with client.lock("holders", value="10.0.0.1:80") as leader:
        assert leader.slot is None and leader.locked() and client.locked("holders")
        holders = client.holders("holders")
        assert holders.total == 1 and not holders.shared
        assert [(h.owner, h.value, h.token, h.slot) for h in holders] == [("compat", "10.0.0.1:80", leader.token, None)]
        assert next(follower)[0].value == "10.0.0.1:80"
    assert not next(follower) and not client.locked("holders")
    follower.close()


def test_semaphores(client):
    with client.lock("slots", slots=3) as first, client.lock("slots", slots=2, resize=True) as second:
        assert (first.slot, second.slot) == (0, 1)
        assert client.holders("slots").slots == 2

    with client.lock("slots", slots=4, weight=3) as lock:
        assert (lock.slot, lock.slot_numbers) == (0, (0, 1, 2))
        state = client.holders("slots")
        assert state.slots_used == 3
        assert [(holder.weight, holder.slot_numbers) for holder in state] == [(3, (0, 1, 2))]

    with client.lock_all(["slots", "slots/more"], slots=4, weight=2) as locks:
        assert locks.slot_numbers_by_key["slots/more"] == (0, 1)


def test_pools(client):
    client.disable("phones", "pixel-1", "new battery")
    with client.lock("phones", resource="pixel-*") as lock:
        assert lock.resource == "pixel-2"
        assert [holder.resource for holder in client.holders("phones")] == ["pixel-2"]
    assert client.try_with_lock("phones", lambda lock: None, resource="pixel-1").outcome == "busy"
    client.enable("phones", "pixel-1")
    assert client.try_with_lock("phones", lambda lock: lock.resource, resource="pixel-1").get() == "pixel-1"
    with pytest.raises(holdfast.MismatchError):
        client.lock("phones").acquire(wait=0)


def test_lock_of_another_client(client):
    lock = client.lock("other", lease=3600)
    lock.acquire()
    with holdfast.Client.from_env() as other:
        other.extend("other", lock.token, 60, at_least=True)
        assert other.holders("other")[0].remaining > 60
        assert other.extend("other", lock.token, 7200) > 3600
        other.release("other", lock.token)
        assert not other.locked("other")


def test_delayed_release(client):
    with client.lock("delayed", owner="request-7") as lock:
        lock.release_after(600)
    assert not lock.held
    assert [holder.owner for holder in client.holders("delayed")] == ["request-7"]
    with pytest.raises(holdfast.NotAcquiredError, match="request-7"), client.lock("delayed", wait=0):
        pass


def test_scheduled_job(client):
    done = client.try_with_lock("job", lambda lock: lock.token, hold_at_least=600, max_hold=3600, owner="request\n7")
    assert isinstance(done, holdfast.TryResult)
    assert done and done.outcome == "done" and done.error is None and done.get() > 0
    assert [holder.owner for holder in client.holders("job")] == ["request_7"]

    async def work(_lock):
        pytest.fail("the key was released at once")

    async def try_again():
        async with holdfast.AsyncClient(ADDRESSES) as other:
            return await other.try_with_lock("job", work)

    busy = asyncio.run(try_again())
    assert not busy and busy.outcome == "busy" and isinstance(busy.error, holdfast.NotAcquiredError)


def test_decorators(client):
    order_lock = client.lock(lambda self, order_id, **_: f"{self.name}/{order_id}", auto_extend=True)

    class Shop:
        name = "shop"

        @order_lock
        def ship(self, order_id=1, express=False):
            assert order_lock.token > 0
            assert len(client.holders(f"shop/{order_id}")) == 1
            return express

        @client.lock("stock")
        @classmethod
        def count(cls):
            return len(client.holders("stock"))

        @client.lock(lambda order_id: f"refunds/{order_id}")
        @staticmethod
        def refund(order_id):
            return len(client.holders(f"refunds/{order_id}"))

    assert Shop().ship() is False
    assert Shop().ship(2, True) is True
    assert Shop().ship(express=None, order_id=3) is None
    assert Shop.count() == 1
    assert Shop().refund(7) == 1


def test_asyncio():
    async def hand_off(client):
        contended = asyncio.Event()
        waiter = client.lock("async")
        async with client.lock("async", on_contended=lambda *_: contended.set()) as holder:
            token = holder.token
            granted = asyncio.ensure_future(waiter.acquire(wait=60))
            await contended.wait()
            await holder.extend(60)
        assert await granted is True
        assert waiter.token > token
        await waiter.release()

    async def follow(client):
        follower = client.follow("async")
        async with client.lock("async", slots=2, value="v") as lock:
            assert lock.slot == 0 and await lock.locked()
            assert [(h.value, h.slot) for h in await client.holders("async")] == [("v", 0)]
            assert (await anext(follower))[0].token == lock.token
        assert not await anext(follower)
        await follower.aclose()

    async def main():
        async with holdfast.AsyncClient.from_env() as client:

            @client.lock(lambda order_id: f"async/{order_id}")
            async def ship(order_id):
                return len(await client.holders(f"async/{order_id}"))

            await hand_off(client)
            await follow(client)
            assert await asyncio.gather(ship(4), ship(4), ship(5)) == [1, 1, 1]
            async with client.lock_all(["async/a", "async/b"], wait=timedelta(0)) as both:
                assert both.held and sorted(both.tokens) == ["async/a", "async/b"]
            await client.disable("phones", "iphone-1", "update")
            await client.enable("phones", "iphone-1")
            async with client.lock("phones", resource="iphone-*", wait=0) as lock:
                assert lock.resource == "iphone-1"

    asyncio.run(main())


def test_token_file_is_read_for_each_connection(tmp_path, monkeypatch):
    token_file = tmp_path / "token"
    token_file.write_text("the-first-auth-token\n")
    monkeypatch.setenv("HOLDFAST_AUTH_TOKEN_FILE", str(token_file))
    with holdfast.Client.from_env() as client, client.lock("token-file") as lock:
        assert lock.held

    with socket.create_server(("127.0.0.1", 0)) as listener:  # it closes each connection after its hello
        monkeypatch.setenv("HOLDFAST_ADDRS", f"127.0.0.1:{listener.getsockname()[1]}")
        with holdfast.Client.from_env():
            rotated = tmp_path / "rotated"
            rotated.write_text("the-second-auth-token\n")
            rotated.replace(token_file)
            hello = b""
            while b"the-second-auth-token" not in hello:
                with listener.accept()[0] as connection:
                    hello = connection.recv(4096)
            listener.close()


def test_errors_for_mocks():
    assert issubclass(holdfast.UpgradeNeededError, holdfast.HoldfastError)
    assert holdfast.LockLostError("key", 8, "expired").reason == "expired"


def test_fixture(holdfast_server):
    with holdfast_server.client(owner="ann").lock("job") as lock:
        holdfast_server.start_outage()
        assert [(holder.owner, holder.token) for holder in holdfast_server.holders("job")] == [("ann", lock.token)]
        holdfast_server.end_outage()
    assert not holdfast_server.holders("job")

    @holdfast_server.client().lock(lambda order_id: f"orders/{order_id}")
    def ship(order_id):
        holdfast_server.expire(f"orders/{order_id}")

    with pytest.raises(holdfast.LockLostError):
        ship(7)


def test_own_server():
    async def wait(client):
        async with client.lock("job"):
            pass

    async def take_over(server):
        async with server.async_client() as client:
            waiter = asyncio.create_task(wait(client))
            await asyncio.to_thread(server.wait_queued, "job", 1, timeout=60)
            server.expire("job")
            await waiter

    with (
        holdfast.testing.Server() as server,
        holdfast.Client([server.address]) as client,
        pytest.raises(holdfast.LockLostError),
        client.lock("job"),
    ):
        asyncio.run(take_over(server))


def test_server_of_the_wheel(tmp_path, monkeypatch):
    (tmp_path / "_holdfastd.py").touch()  # as pip --target installs the wheel
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/holdfastd").symlink_to(os.environ["HOLDFASTD"])
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delenv("HOLDFASTD")
    monkeypatch.setenv("PATH", str(tmp_path))

    with holdfast.testing.Server() as server:
        client = server.client()
        assert client.try_with_lock("job", lambda lock: server.expire("job")).outcome == "lost"
        server.start_outage()
        assert client.try_with_lock("job", lambda lock: None).outcome == "unavailable"
