"""Prints what a node without the feature HOLDERS makes of the calls that need it."""

import sys

import holdfast

with holdfast.Client(sys.argv[1]) as client:
    for call in lambda: client.holders("k"), client.lock("k", value="v").acquire, client.lock("k", resize=True).acquire:
        try:
            call()
        except holdfast.UpgradeNeededError as error:
            print(error)
    with client.lock("k", slots=2) as lock:
        print("no slot" if lock.slot is None else lock.slot)
