"""Takes locks at random and prints "KEY TOKEN SECONDS" whenever it finds one held.

Usage: holder.py SEED ADDRESS...
"""

import asyncio
import os
import random
import sys
import time

import holdfast

KEYS, LEASES = ["a", "b", "c"], [1.5, 3, 8]
PAUSE = 0.15  # a longer gap between two looks is a pause, which a bound lock does not notice


class Witness:
    def __init__(self, key, lock, bound):
        self.key, self.lock, self.token, self.bound = key, lock, lock.token, bound
        self.last, self.paused = time.monotonic(), False

    def held(self):
        now = time.monotonic()
        self.paused = self.paused or self.bound and now - self.last > PAUSE
        self.last = now
        held = self.lock.held
        if held and not self.paused:
            os.write(1, f"{self.key} {self.token} {now:.6f}\n".encode())
        return held


def draw(rand):
    options = {"lease": rand.choice(LEASES), "auto_extend": rand.random() < 0.5}
    if rand.random() < 0.3:
        options["ticket"] = rand.randbytes(16)
    return rand.choice(KEYS), options, rand.choice([0.1, 0.5, 4]) * rand.random()


def threaded(client, rand):
    while True:
        key, options, work = draw(rand)
        lock = client.lock(key, **options)
        try:
            if not any(lock.acquire(wait=rand.choice([0.05, 3])) for _ in range(3)):
                continue
            witness = Witness(key, lock, False)
            for _ in range(rand.randrange(3)):
                witness.held()
                lock.extend(rand.choice(LEASES))
            end = time.monotonic() + work
            while witness.held() and time.monotonic() < end:
                time.sleep(0.02)
            lock.release()
        except holdfast.HoldfastError:
            time.sleep(0.05)


async def bound(client, rand):
    while True:
        key, options, work = draw(rand)
        lock = client.lock(key, bound=True, **options)
        try:
            for _ in range(3):
                if await lock.acquire(wait=rand.choice([0.05, 3])):
                    witness, end = Witness(key, lock, True), time.monotonic() + work
                    while witness.held() and time.monotonic() < end:
                        await asyncio.sleep(0.02)
                    await lock.release()
                    break
        except holdfast.HoldfastError:
            await asyncio.sleep(0.05)


async def main(seed, addresses):
    client = holdfast.Client(addresses, follow=False, reconnect=0.3)
    async with holdfast.AsyncClient(addresses, follow=False, reconnect=0.3) as async_client:
        thread = asyncio.to_thread(threaded, client, random.Random(seed))
        await asyncio.gather(thread, bound(async_client, random.Random(seed + 1)))


asyncio.run(main(int(sys.argv[1]), sys.argv[2:]))
