#!/bin/sh
# Uses what release d15cb6f added to the CLI.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"
key=cli/owner/$$

token=$("$holdfast" acquire "$key" --owner on-call --lease 10m)
"$holdfast" extend "$key" --owner on-call --lease 20m --at-least
"$holdfast" release "$key" "$token"

dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
"$holdfast" setup "$dir" n1=n1.example n2=n2.example n3=n3.example --tls-san locks.example
"$holdfast" setup "$dir" --remove n3 --add n3=new.example
grep -q 'n3=.*new\.example' "$dir/n1/env"

"$holdfast" token ci --scope lock --file "$dir/tokens" >/dev/null
[ "$("$holdfast" token --list --file "$dir/tokens" | grep -cw ci)" = 1 ]
"$holdfast" token ci --revoke --file "$dir/tokens"
[ "$("$holdfast" token --list --file "$dir/tokens" | grep -cw ci)" = 0 ]
