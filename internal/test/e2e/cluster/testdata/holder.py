"""Takes locks at random and prints "KEY TOKEN SECONDS SHARED SLOTS SLOT" whenever it finds one held.

Usage: holder.py SEED USES ADDRESS...

USES is a list of: bound, shared, semaphores, follow (dial the addresses that nodes name), and
probe (each client also keeps taking a key of its own).
"""

import asyncio
import contextlib
import os
import random
import sys
import time

import holdfast

SEED, USES, ADDRESSES = int(sys.argv[1]), sys.argv[2].split(), sys.argv[3:]
KEYS, LEASES = ["a", "b", "c"], [1.5, 3, 8]
PAUSE = 0.15  # a longer gap between two looks is a pause, which a bound lock does not notice


def report(key, token, now, shared=False, slots=1, slot=None):
    os.write(1, f"{key} {token} {now:.6f} {shared} {slots} {-1 if slot is None else slot}\n".encode())


class Witness:
    def __init__(self, key, lock, options, bound):
        self.key, self.lock, self.token, self.bound = key, lock, lock.token, bound
        self.shared, self.slots, self.slot = options.get("shared", False), options.get("slots", 1), lock.slot
        self.last, self.paused = time.monotonic(), False

    def held(self):
        now = time.monotonic()
        self.paused = self.paused or self.bound and now - self.last > PAUSE
        self.last = now
        held = self.lock.held
        if held and not self.paused:
            report(self.key, self.token, now, self.shared, self.slots, self.slot)
        return held


def draw(rand):
    options = {"lease": rand.choice(LEASES), "auto_extend": rand.random() < 0.5}
    if rand.random() < 0.3:
        options["ticket"] = rand.randbytes(16)
    key = rand.choice(KEYS)
    if key == "c" and "semaphores" in USES:
        options["slots"] = 2
    elif "shared" in USES:
        options["shared"] = rand.random() < 0.5
    return key, options, rand.choice([0.1, 0.5, 4]) * rand.random()


def threaded(client, rand):
    while True:
        key, options, work = draw(rand)
        lock = client.lock(key, **options)
        try:
            if not any(lock.acquire(wait=rand.choice([0.05, 3])) for _ in range(3)):
                continue
            witness = Witness(key, lock, options, False)
            for _ in range(rand.randrange(3)):
                witness.held()
                lock.extend(rand.choice(LEASES))
            end = time.monotonic() + work
            while witness.held() and time.monotonic() < end:
                time.sleep(0.02)
            lock.release()
        except holdfast.HoldfastError:
            time.sleep(0.05)


async def asynchronous(client, rand, bound):
    while True:
        key, options, work = draw(rand)
        lock = client.lock(key, bound=bound, **options)
        try:
            for _ in range(3):
                if await lock.acquire(wait=rand.choice([0.05, 3])):
                    witness, end = Witness(key, lock, options, bound), time.monotonic() + work
                    while witness.held() and time.monotonic() < end:
                        await asyncio.sleep(0.02)
                    await lock.release()
                    break
        except holdfast.HoldfastError:
            await asyncio.sleep(0.05)


def probe(client, key):
    """Retries as quickly as the other workers, which share its rate limit."""
    while True:
        pause = 0.05
        with contextlib.suppress(holdfast.HoldfastError), client.lock(key, lease=1.5, wait=3) as lock:
            now = time.monotonic()
            if lock.held:
                report(key, lock.token, now)
                pause = 0.5
        time.sleep(pause)


async def async_probe(client, key):
    while True:
        pause = 0.05
        with contextlib.suppress(holdfast.HoldfastError):
            async with client.lock(key, lease=1.5, wait=3) as lock:
                now = time.monotonic()
                if lock.held:
                    report(key, lock.token, now)
                    pause = 0.5
        await asyncio.sleep(pause)


async def main():
    options = {"follow": "follow" in USES, "reconnect": 0.3, "auth_token": os.getenv("HOLDFAST_AUTH_TOKEN", "")}
    client = holdfast.Client(ADDRESSES, **options)
    async with holdfast.AsyncClient(ADDRESSES, **options) as async_client:
        workers = [
            asyncio.to_thread(threaded, client, random.Random(SEED)),
            asynchronous(async_client, random.Random(SEED + 1), "bound" in USES),
        ]
        if "probe" in USES:
            workers.append(asyncio.to_thread(probe, client, f"probe-{SEED}"))
            workers.append(async_probe(async_client, f"probe-{SEED}-async"))
        await asyncio.gather(*workers)


asyncio.run(main())
