#!/bin/sh
# Uses what release 7492e96 added to the lock commands of the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2" HOLDFAST_AUTH_TOKEN=an-auth-token-for-tests

[ "$("$holdfast" run cli --pass-credentials -- printenv HOLDFAST_AUTH_TOKEN)" = "$HOLDFAST_AUTH_TOKEN" ]
[ "$("$holdfast" run cli -- sh -c 'printenv HOLDFAST_AUTH_TOKEN || echo removed')" = removed ]

# --format and --output are the same flag.
grant=$("$holdfast" acquire cli --lease 30s --try -o env)
eval "$grant"
"$holdfast" show cli --format json | grep -Eq "\"token\": *$HOLDFAST_FENCING_TOKEN"
"$holdfast" release cli "$HOLDFAST_FENCING_TOKEN"
