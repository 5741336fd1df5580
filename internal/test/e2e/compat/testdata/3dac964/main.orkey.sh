#!/bin/sh
# Uses --or-key of release 3dac964. It is apart from main.sh, so that its break hides no other.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"
key=cli/or-key/$$

"$holdfast" acquire "$key/1" --lease 10m
[ "$("$holdfast" run "$key/1" --or-key "$key/2" -- printenv HOLDFAST_KEY)" = "$key/2" ]
