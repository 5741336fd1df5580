#!/usr/bin/env bash
# Runs a command under a lock with nothing but curl: lock.sh KEY COMMAND [ARGUMENT…]
set -euo pipefail

server=${HOLDFAST_URL:-http://localhost:7621}
poll=${POLL:-25} # seconds for which a request may be silent: less than any proxy in between allows
lease=60         # seconds; the command has to be done by then
key=$1
shift

# The place in line belongs to the ticket. Each request with it keeps the place, so a long wait is a row of short ones,
# and one that got lost on its way can simply be sent again.
ticket=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
while :; do
    answer=$(curl -sSL -w '\n%{http_code}' -X POST "$server/v1/acquire" \
        --data-urlencode "key=$key" -d "ticket=$ticket" -d "lease=$lease" -d "poll=$poll") || true
    case ${answer##*$'\n'} in
        200) break ;;                 # granted
        202) ;;                       # still in line: ask again at once
        000 | 429 | 5??) sleep 1 ;;   # no answer, or not now
        307) sleep 1 ;;               # redirected to a node that has just failed
        *) echo "$answer" >&2; exit 1 ;;
    esac
done
HOLDFAST_FENCING_TOKEN=$(sed -n 's/.*"token":\([0-9]*\).*/\1/p' <<<"$answer")
export HOLDFAST_FENCING_TOKEN # for whatever the command changes: see docs/fencing.md

status=0
"$@" || status=$?

# A release that fails says that the lease was over before the command was.
if ! curl -fsSL -o /dev/null -X POST "$server/v1/release" --data-urlencode "key=$key" -d "token=$HOLDFAST_FENCING_TOKEN"; then
    echo "the lock was lost while the command ran" >&2
    exit 76
fi
exit "$status"
