#!/bin/sh
# Uses what release 09cad89 added to the lock commands of the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"

exits() {
    want=$1 got=0
    shift
    "$holdfast" "$@" || got=$?
    [ "$got" = "$want" ]
}

token=$("$holdfast" acquire cli --slots 3 --value 10.0.0.1:80 --lease 1h)
slot=$("$holdfast" run cli --try --slots 2 --resize --value 10.0.0.2:80 -- printenv HOLDFAST_SLOT)
[ "$slot" = 1 ]
"$holdfast" acquire cli/slot --lease 30s --slots 2 --format env | {
    eval "$(cat)"
    [ "$HOLDFAST_SLOT" = 0 ]
    exits 0 release "$HOLDFAST_KEY" "$HOLDFAST_FENCING_TOKEN"
}

# The follower runs until it is signalled. It has printed the holders once grep ends.
sh -c 'echo $$; exec "$0" show cli --follow' "$holdfast" | {
    read -r follower
    trap 'kill "$follower"' EXIT
    grep -q "token=$token .*value=10.0.0.1:80"
}
exits 0 extend cli "$token" --lease 1m --at-least
"$holdfast" show cli -o json | grep -Eq '"lease": *3[0-9]{3}' # most of the hour remains
exits 0 release cli "$token"

exits 75 run cli --also-key cli/2 -- "$holdfast" acquire cli/2 --lease 30s --try
exits 124 run cli --max-hold 100ms -- sleep 600
exits 0 run cli --try --release-on-exit -- true
