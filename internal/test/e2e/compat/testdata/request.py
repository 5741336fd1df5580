"""Leaves a key held under a request's label, and prints the error of a second acquire."""

import sys

import holdfast

with holdfast.Client.from_env(addresses=sys.argv[1], owner="service") as client:
    try:
        with client.lock("python", wait=1, owner="request-7") as lock:
            lock.release_after(600)
        with client.lock("python", wait=0.05):
            pass
    except holdfast.HoldfastError as error:
        print(error)
