"""Usage: locks.py URL redis-py|django-redis. Checks that library's locks."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable

import redis
from redis.exceptions import LockNotOwnedError
from redis.lock import Lock


def check_not_owned(action: Callable[[], object]) -> None:
    try:
        action()
    except LockNotOwnedError:
        return
    raise AssertionError("a stale holder changed the lock")


def check(new_lock: Callable[..., Lock], pttl: Callable[[str], int]) -> None:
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


url, library = sys.argv[1:]
if library == "redis-py":
    client = redis.Redis.from_url(url, client_name="test", health_check_interval=1)
    check(client.lock, client.pttl)
else:
    from django.conf import settings
    from django.core.cache import caches

    settings.configure(CACHES={"locks": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})
    check(caches["locks"].lock, caches["locks"].pttl)
print("passed")
