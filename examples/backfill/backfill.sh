#!/usr/bin/env bash
# Works through a long list, one job at a time on all machines, and lets others in between two items:
# backfill.sh LIST CMD… runs CMD with each line of LIST, and takes the line out when that is done.
#
# Once others wait for the lock, holdfast sends USR1. The shell notices after the item that it is at, and leaves. The next
# "holdfast run" stands in line behind those who waited.
set -euo pipefail

if [[ ${HOLDFAST_KEY:-} != backfill ]]; then
    while [[ -s $1 ]]; do
        holdfast run backfill --on-contended usr1 -- "$0" "$@"
    done
    exit
fi

wanted=
trap 'wanted=yes' USR1
list=$1
shift
while [[ -z $wanted && -s $list ]]; do
    "$@" "$(head -n 1 "$list")"
    sed -i".$$" 1d "$list" # the sed of macOS needs a suffix for a backup
    rm "$list.$$"
done
