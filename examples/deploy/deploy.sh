#!/usr/bin/env bash
# Restarts a service on many hosts, two at a time: deploy.sh HOST…
#
# The two places belong to the key "restarts", not to this script: however many pipelines run it at once, on whatever
# machines, no more than two hosts are down at any moment. Who comes first is served first.
set -euo pipefail

(($#)) || exit 0 # bash 3.2 takes an empty array for an unset one

# Background commands get neither Ctrl-C nor a signal to this script, so cancel their waits here. A restart that has begun
# ignores the signal, and keeps its slot until the host is back.
trap 'kill $(jobs -p) 2>/dev/null || true; wait; exit 1' HUP INT TERM

restarts=()
for host in "$@"; do
    holdfast run restarts --slots 2 --wait 30m -- sh -c 'trap "" HUP TERM; exec "$@"' - ssh "$host" sudo systemctl restart shop &
    restarts+=($!)
done

failed=0
for restart in "${restarts[@]}"; do
    wait "$restart" || failed=1
done
exit "$failed"
