"""Usage: locks.py redis-py|django-redis URL locks|errors CODE|multi. Runs that check with that library."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable

import redis
from redis.connection import parse_url
from redis.exceptions import LockNotOwnedError, ResponseError
from redis.lock import Lock


def check_not_owned(action: Callable[[], object]) -> None:
    try:
        action()
    except LockNotOwnedError:
        return
    raise AssertionError("a stale holder changed the lock")


def check_locks(new_lock: Callable[..., Lock], pttl: Callable[[str], int]) -> None:
    first, second = new_lock("job", timeout=100), new_lock("job", timeout=100)
    assert first.acquire(blocking=False)
    assert not second.acquire(blocking_timeout=0.05)
    assert first.owned() and second.locked() and not second.owned()
    assert first.extend(100) and 170_000 < pttl("job") <= 201_000
    assert first.extend(50, replace_ttl=True) and 20_000 < pttl("job") <= 50_000
    assert first.reacquire() and 70_000 < pttl("job") <= 100_000
    first.release()
    assert not first.locked()

    for token in (b"\x00\xff binary", b""):
        assert first.acquire(blocking=False, token=token) and first.owned()
        first.release()

    stale = new_lock("job", timeout=100)
    assert stale.acquire(blocking=False) and stale.extend(0.05, replace_ttl=True)
    assert second.acquire(blocking_timeout=30)
    check_not_owned(lambda: stale.extend(1))
    check_not_owned(stale.reacquire)
    check_not_owned(stale.release)
    assert second.owned()
    second.release()

    count = 0

    def increment(_: int) -> None:
        nonlocal count
        with new_lock("counter", timeout=100, sleep=0.002):
            before = count
            time.sleep(0.001)
            count = before + 1

    with ThreadPoolExecutor(4) as workers:
        list(workers.map(increment, range(40)))
    assert count == 40, count


def check_raises(code: str, action: Callable[[], object]) -> None:
    try:
        result = action()
    except ResponseError as error:
        assert code in str(error), error
        return
    raise AssertionError(f"got {result!r} instead of {code}")


def check_errors(new_lock: Callable[..., Lock], code: str) -> None:
    check_raises(code, lambda: new_lock("failing-acquire", timeout=100).acquire(blocking_timeout=10))
    extended, released = new_lock("failing-extend", timeout=100), new_lock("failing-release", timeout=100)
    extended.local.token = released.local.token = b"token"
    check_raises(code, lambda: extended.extend(100))
    check_raises(code, released.release)


def check_multi(client: redis.Redis) -> None:
    assert client.set("held", "before", nx=True, ex=100)
    check_raises("REFUSED", client.pipeline().set("free", "inside", nx=True, ex=100).delete("held").execute)
    assert client.mget("held", "free") == [b"before", None]


library, url, check, *args = sys.argv[1:]
if library == "redis-py":
    # The constructor enables retries. A client from a URL, as in django-redis and pool.py, has none.
    locks = client = redis.Redis(**parse_url(url))
else:
    from django.conf import settings
    from django.core.cache import caches

    settings.configure(CACHES={"locks": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})
    locks = caches["locks"]
    client = locks.client.get_client()
{
    "locks": lambda: check_locks(locks.lock, locks.pttl),
    "errors": lambda: check_errors(locks.lock, *args),
    "multi": lambda: check_multi(client),
}[check]()
print("passed")
