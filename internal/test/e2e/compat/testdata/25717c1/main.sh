#!/bin/sh
# Uses what release 25717c1 added to the lock commands of the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"

grant=$("$holdfast" acquire cli/weights --lease 30s --slots 5 --weight 3 --format env)
eval "$grant"
[ "$HOLDFAST_SLOT" = 0,1,2 ]
[ "$("$holdfast" run cli/weights --slots 5 --weight 2 -- printenv HOLDFAST_SLOT)" = 3,4 ]
"$holdfast" show cli/weights --format json | grep -Eq '"slots_used": *3'
"$holdfast" release cli/weights "$HOLDFAST_FENCING_TOKEN"
