#!/bin/sh
# Uses the commands that release 0839d18 extended, with the history and certificate warnings.
set -eux
holdfast=$1
export HOLDFAST_ADDRS="$2"

# The exit code may report a slow disk.
report=$("$holdfast" status --format json) || true
echo "$report" | grep -q '"nodes"'
[ "$(echo "$report" | grep -c certificate_warning)" = 0 ]

case $HOLDFAST_ADDRS in
*,*)
    until answer=$("$holdfast" member can-stop n3 2>&1); do sleep 1; done
    echo "$answer" | grep -q 'n3 can stop'
    [ "$(echo "$answer" | grep -c history)" = 0 ]
    ;;
*)
    status=0
    "$holdfast" member can-stop n3 || status=$?
    [ "$status" = 125 ]
    ;;
esac
