#!/bin/sh
# Uses what release 3dac964 added to the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"
key=cli/any/$$

"$holdfast" acquire "$key/1" --owner on-call --lease 10m
"$holdfast" release "$key/1" --owner on-call
"$holdfast" run "$key/1" --try -- true

dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
"$holdfast" setup "$dir" n1=n1.example n2=n2.example n3=n3.example --max-lease 2h
"$holdfast" setup "$dir" --renew
grep -qx HOLDFAST_MAX_LEASE=2h "$dir/n1/env"
