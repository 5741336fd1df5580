"""Usage: pool.py URL. Workers take turns with one redis-py lock, and print when each held it."""

import os
import sys
import threading
import time

import redis

TTL = 2.0


def work(client: redis.Redis) -> None:
    while True:
        lock = client.lock("pool", timeout=TTL)
        asked = time.monotonic()
        try:
            if lock.acquire(blocking=False):
                began = time.monotonic()
                time.sleep(0.01)
                ended = min(time.monotonic(), asked + TTL)  # a worker that stalls has no lock
                if began < ended:
                    os.write(1, f"{began} {ended}\n".encode())
                lock.release()
        except redis.RedisError:
            pass  # expected during a failover
        time.sleep(0.005)


for _ in range(3):
    threading.Thread(target=work, args=(redis.Redis.from_url(sys.argv[1], socket_timeout=1),)).start()
