#!/bin/sh
# Uses what release 7b28dfc added to the lock commands of the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"

token=$("$holdfast" run cli/held --hold-at-least 10m -- printenv HOLDFAST_FENCING_TOKEN)
status=0
"$holdfast" acquire cli/held --lease 30s --try || status=$?
[ "$status" = 75 ]
"$holdfast" release cli/held "$token"
