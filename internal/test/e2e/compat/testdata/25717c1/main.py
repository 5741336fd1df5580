"""Uses what release 25717c1 added to the Python client."""
import sys

import holdfast

with holdfast.Client(sys.argv[1].split(",")) as client:
    with client.lock("python/weights", slots=4, weight=3) as lock:
        assert (lock.slot, lock.slot_numbers) == (0, (0, 1, 2))
        state = client.holders("python/weights")
        assert state.slots_used == 3
        assert [(holder.weight, holder.slot_numbers) for holder in state] == [(3, (0, 1, 2))]

    with client.lock_all(["python/weights", "python/more"], slots=4, weight=2) as locks:
        assert locks.slot_numbers_by_key["python/more"] == (0, 1)
