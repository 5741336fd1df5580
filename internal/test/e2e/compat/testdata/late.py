"""Holds a lock while another acquire is refused for longer than its lease, and prints that error."""

import sys

import holdfast

with holdfast.Client.from_env(addresses=sys.argv[1]) as client:
    with client.lock("other", shared=True, lease=6, auto_extend=True) as other:
        try:
            client.lock("leader", value="v", wait=int(sys.argv[2])).acquire()
        except holdfast.HoldfastError as error:
            print(error)
        print("still held" if other.held else "lost")
