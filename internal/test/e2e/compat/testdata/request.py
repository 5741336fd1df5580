"""Leaves a key held under a request's label, and prints the errors of a second acquire and of an expiry."""

import sys
import time

import holdfast

with holdfast.Client.from_env(addresses=sys.argv[1], owner="service") as client:
    try:
        with client.lock("python", wait=1, owner="request-7") as lock:
            lock.release_after(600)
        try:
            with client.lock("python", wait=0.05):
                pass
        except holdfast.NotAcquiredError as error:
            print(error)
        with client.lock("python/short", lease=2) as lock:
            while lock.held:
                time.sleep(0.05)
    except holdfast.HoldfastError as error:
        print(error)
