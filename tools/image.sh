#!/usr/bin/env bash
# Builds the image holdfast, and tags it with its version too. Where the image to build in can't be pulled, it is made out
# of this machine's Go.
set -euo pipefail
cd "$(dirname "$0")/.."

version=${VERSION:-$(git describe --tags --match 'v[0-9]*' --dirty 2>/dev/null || echo "v$(<VERSION)-dev")}

builder=$(sed -n 's/^ARG BUILDER=//p' Dockerfile)
docker image inspect "$builder" >/dev/null 2>&1 || docker pull "$builder" || tools/builder.sh
docker build --build-arg VERSION="$version" --build-arg GOPROXY="${GOPROXY:-}" -t holdfast -t "holdfast:${version//+/-}" .
