#!/usr/bin/env bash
# The runtimes on which the clients are tested, as tools/runtimes/versions pins them.
#
#   tools/runtimes.sh install   installs those that are missing, if there is micromamba
#   tools/runtimes.sh list      prints the name of each, and its directory if it is installed
#
# Both take the runtimes of the gate and the full tier. TEST_GATE=1 leaves only the gate's.
set -euo pipefail
cd "$(dirname "$0")/runtimes"

cache=${XDG_CACHE_HOME:-~/.cache}/holdfast/runtimes

tiers='gate|full'
if [[ ${TEST_GATE:-} == 1 ]]; then tiers=gate; fi

# create DIR PACKAGE... installs one runtime. An environment cannot be renamed into place, so a file marks it complete.
create() {
    local dir=$1 package conda=() pip=() npm=
    shift
    for package; do
        case $package in
        *.txt) pip+=(-r "$package") ;;
        package-lock.json) npm=$dir/tools ;;
        win-64) conda+=(--platform "$package") ;;
        *) conda+=("$package") ;;
        esac
    done
    rm -rf "$dir"
    micromamba create -y -p "$dir" --override-channels -c conda-forge "${conda[@]}" >/dev/null # -q would hide its errors too
    if ((${#pip[@]})); then
        "$dir/bin/python" -I -m pip install -q --root-user-action ignore --no-deps --only-binary :all: "${pip[@]}"
        "$dir/bin/python" -I -m pip check
    fi
    if [[ -n $npm ]]; then
        mkdir "$npm"
        cp package.json package-lock.json "$npm/"
        PATH=$dir/bin:$PATH npm ci --prefix "$npm" --ignore-scripts --no-audit --no-fund
    fi
    touch "$dir/complete"
}

# pins PACKAGE... prints the versions that the packages stand for.
pins() {
    local package
    for package; do
        case $package in
        *.txt) grep -v '^#' "$package" ;;
        package-lock.json) cat package.json "$package" ;;
        *) echo "$package" ;;
        esac
    done
}

# each FUNCTION calls FUNCTION NAME DIR PACKAGE... for every runtime. DIR is named after the pins, so that checkouts
# with different pins can share the cache.
each() {
    local row sum
    while read -ra row || ((${#row[@]})); do
        [[ ${row[0]:-#} != '#'* && ${row[1]} =~ ^($tiers)$ ]] || continue
        sum=$(pins "${row[@]:2}" | cksum)
        "$1" "${row[0]}" "$cache/${row[0]}-${sum%% *}" "${row[@]:2}" </dev/null
    done <versions
}

list() {
    if [[ -e $2/complete ]]; then echo "$1 $2"; else echo "$1"; fi
}

install() (
    if [[ -e $2/complete ]]; then return; fi
    if ! command -v micromamba >/dev/null; then
        echo "setup: missing $1, and no micromamba to install it: what needs it is skipped" >&2
        return
    fi
    mkdir -p "$cache"
    exec 9>"$cache/lock"
    if command -v flock >/dev/null; then flock 9; fi # another run may be installing the same runtime
    if [[ -e $2/complete ]]; then return; fi
    echo "setup: installing $1 in $2"
    create "${@:2}"
)

case ${1:-} in
install | list) each "$1" ;;
*)
    echo "usage: tools/runtimes.sh install|list" >&2
    exit 2
    ;;
esac
