"""Uses what release 565e260 added to the Python client."""
import sys
import uuid

import holdfast

key = f"python/{uuid.uuid4()}"  # it stays held

with holdfast.Client(sys.argv[1].split(","), owner="service") as client:
    with client.lock(key, owner="request-7") as lock:
        lock.release_after(600)
    assert not lock.held
    assert [holder.owner for holder in client.holders(key)] == ["request-7"]
    try:
        with client.lock(key, wait=0):
            sys.exit("the key was released at once")
    except holdfast.NotAcquiredError as error:
        assert "request-7" in str(error)

assert holdfast.LockLostError("key", 8, "expired").reason == "expired"
