#!/usr/bin/env bash
# Names each toolchain on the PATH that is missing or too old. Debian's are too old, so tools/setup.sh installs none.
set -euo pipefail
cd "$(dirname "$0")/.."

# require NAME OLDEST COMMAND... compares the first version in the output of COMMAND with OLDEST.
require() {
    local name=$1 oldest=$2 found
    found=$("${@:3}" 2>/dev/null | grep -Eo '[0-9]+(\.[0-9]+)+|[0-9]+$' | sed -n 1p) || true
    if [[ -z $found ]]; then
        echo "setup: $name $oldest or later is needed, and there is no working $3 on the PATH" >&2
    elif ! printf '%s\n' "$oldest" "$found" | sort -C -t . -k 1,1n -k 2,2n -s; then
        echo "setup: $name $oldest or later is needed, and the $3 on the PATH is $found" >&2
    fi
}

require Go 1.27 go version
require Python 3.15 python3 --version
require Java 25 javac --version
require Maven 3.10 mvn -B --version
require Node.js 26 node --version
