#!/bin/sh
# Uses what release 565e260 added to the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"
key=cli/slots/$$

first=$("$holdfast" acquire "$key" --lease 30s --slots 2 --owner first)
"$holdfast" run "$key" --slots 2 --owner second -- true
"$holdfast" why "$key" | grep -q first
"$holdfast" release "$key" "$first"
[ "$("$holdfast" history "$key" --slot 1 --format json | grep -Eo '"(first|second)"')" = '"second"' ]
