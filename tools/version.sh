#!/usr/bin/env bash
# The file VERSION holds the version of the next release. pip, npm and Go install from git without a build step that could
# read it, so their files have copies.
#
#   version.sh 0.3.0     set the version and write the copies
#   version.sh --check   fail if a copy differs
set -euo pipefail
cd "$(dirname "$0")/.."

number='[0-9]+\.[0-9]+\.[0-9]+(-rc\.[0-9]+)?' # valid for pip, npm and Go
copies=( # file, and what precedes the version there
    'VERSION ^'
    'client/version.go ^const version = "'
    'clients/python/holdfast/_version.py ^__version__ = "'
    'clients/js/package.json ^  "version": "'
    'clients/js/src/dial.js ^const SOFTWARE = "holdfast-js[/]'
    'clients/js/index.cjs ^var SOFTWARE = "holdfast-js[/]'
    'package.json ^  "version": "'
    'cmd/server/main.go ^var version = "v'
    'Dockerfile ^ARG VERSION=v'
    'deploy/docker-compose.yml VERSION:-v'
)

fail() { echo "version: $*" >&2; exit 1; }
(($# == 1)) || fail "usage: tools/version.sh X.Y.Z[-rc.N] | --check"
version=$1
if [[ $1 == --check ]]; then version=$(<VERSION); fi
[[ $version =~ ^$number$ ]] || fail "$version is not a version such as 0.3.0 or 1.0.0-rc.1"

for copy in "${copies[@]}"; do
    file=${copy%% *} prefix=${copy#* }
    grep -qE "$prefix$number" "$file" || fail "$file has no version line"
    wanted=$(sed -E "s/($prefix)$number/\1$version/" "$file")
    if [[ $wanted == "$(<"$file")" ]]; then continue; fi
    [[ $1 != --check ]] || fail "$file differs from VERSION: run tools/version.sh $version"
    printf '%s\n' "$wanted" >"$file"
done
