"""Takes a lock, prints its token, and holds it until its input ends."""
import sys

import holdfast

client = holdfast.Client(sys.argv[1].split(","))
with client.lock(sys.argv[2], lease=600) as lock:
    print(lock.token, flush=True)
    sys.stdin.read()
    lock.extend(600)
client.close()
