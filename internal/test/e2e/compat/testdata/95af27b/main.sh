#!/bin/sh
# Uses what release 95af27b added to the CLI, and asks for help.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"
key=cli/list/$$

token=$("$holdfast" acquire "$key" --lease 30s)
"$holdfast" list "$key" | grep -q "$key"
"$holdfast" release "$key" "$token"

"$holdfast" run --help >/dev/null
"$holdfast" help member can-stop >/dev/null
[ "$("$holdfast" run "$key" -- printf %s -h)" = -h ]
