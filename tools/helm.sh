#!/usr/bin/env bash
# Prints the path of Helm: the one that tools/setup.sh has installed, or else that of tools/helm, which takes minutes to compile.
set -euo pipefail
cd "$(dirname "$0")"

installed=$(./runtimes.sh list | sed -n 's/^helm //p')
if [[ -n $installed ]]; then
    echo "$installed/bin/helm"
else
    go -C helm tool -n helm
fi
