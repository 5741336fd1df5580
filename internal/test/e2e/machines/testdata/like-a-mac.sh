#!/bin/sh
# Runs a command without /proc and /dev/full, and with 127.0.0.1 as the only IPv4 address.
exec unshare --mount --net sh -ec '
    ip link set lo up
    ip address delete 127.0.0.1/8 dev lo
    ip address add 127.0.0.1/32 dev lo
    mount --bind /dev/null /dev/full
    mount -t tmpfs -o ro none /proc
    exec "$@"' sh "$@"
