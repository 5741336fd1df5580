#!/usr/bin/env bash
# Makes the image that the Dockerfile builds in out of this machine's own Go, for where none can be pulled: Go, a
# shell, certificates and the modules that go.mod names. Its tag is the Dockerfile's, so that everything else is as it is
# with the official one.
set -euo pipefail
cd "$(dirname "$0")/.."

tag=$(sed -n 's/^ARG BUILDER=//p' Dockerfile)
if docker image inspect "$tag" >/dev/null 2>&1; then exit 0; fi
[[ $(uname) == Linux ]] || { echo "builder: $tag cannot be pulled, and only Linux can make a substitute" >&2; exit 1; }
busybox=$(command -v busybox) || { echo "builder: install busybox first" >&2; exit 1; }

root=$(mktemp -d)
trap 'chmod -R u+w "$root"; rm -rf "$root"' EXIT
mkdir -p "$root"/{bin,tmp,etc/ssl/certs,usr/local,go/pkg/mod}
chmod 1777 "$root/tmp"
cp "$busybox" "$root/bin/busybox"
for tool in sh mkdir cp rm ls cat; do ln -s busybox "$root/bin/$tool"; done
# The libraries that it needs, unless it is a static one.
{ ldd "$busybox" 2>/dev/null | grep -o '/[^ ]*' || true; } | xargs -r cp -L --parents -t "$root"
cp -L /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
mkdir "$root/usr/local/go"
tar -C "$(go env GOROOT)" --exclude=./test --exclude=./api --exclude=./doc --exclude=./src/cmd --exclude=testdata --exclude='*_test.go' -c . |
    tar -C "$root/usr/local/go" -x

# What this machine has downloaded already is not asked for again.
GOFLAGS=-modcacherw GOMODCACHE="$root/go/pkg/mod" GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)" \
    go mod download
# With some storage drivers, every step of a build scans every file of this image.
find "$root/go/pkg/mod" \( -name testdata -o -name '*_test.go' \) -prune -exec rm -r {} +

echo "builder: making $tag from $(go version)"
tar -C "$root" -c . | docker import \
    -c 'ENV PATH=/usr/local/go/bin:/bin GOPATH=/go GOTOOLCHAIN=local HOME=/tmp' \
    -c 'WORKDIR /go' - "$tag" >/dev/null
