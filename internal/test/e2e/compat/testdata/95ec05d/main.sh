#!/bin/sh
# Uses the CLI of release 95ec05d.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"

exits() {
    want=$1 got=0
    shift
    "$holdfast" "$@" || got=$?
    [ "$got" = "$want" ]
}

token=$("$holdfast" acquire cli --lease 1m --owner compat)
exits 75 acquire cli --lease 30s --try
exits 75 run cli --wait 0 -- true
exits 0 extend cli "$token" --lease 10m
exits 0 release cli "$token"
exits 76 release cli "$token"
exits 76 extend cli "$token"
exits 7 run cli --try --lease 18s --kill-after 5s -- sh -c "[ \$HOLDFAST_FENCING_TOKEN -gt $token ] && exit 7"

eval "$("$holdfast" acquire cli --lease 30s --try --shared --format env)"
exits 0 run cli --try --shared -- true
exits 0 release "$HOLDFAST_KEY" "$HOLDFAST_FENCING_TOKEN"
