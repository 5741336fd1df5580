#!/usr/bin/env bash
# Fuzzes every target of the repository for FUZZTIME seconds each (10 by default), one after the other; FUZZTARGETS
# names the only ones to run.
# A finding fails the run; go test writes the input that caused it into the package's testdata/fuzz.
set -euo pipefail
cd "$(dirname "$0")/.."
seconds=${FUZZTIME:-10}

targets=$(grep -roE '^func Fuzz[A-Za-z0-9_]+' --include='*_test.go' --exclude-dir=testdata . | sort) || true
if [[ -n ${FUZZTARGETS:-} ]]; then
    targets=$(for name in $FUZZTARGETS; do
        grep ":func $name\$" <<<"$targets" || { echo "fuzz: there is no target $name" >&2; exit 1; }
    done)
fi
count=$(grep -c . <<<"$targets") || true
echo "fuzz: $count targets, $seconds s each"

log=$(mktemp)
trap 'rm -f "$log"' EXIT

# fuzz_once NAME DIR: one run, its lines shown and kept in $log.
fuzz_once() {
    # Building and replaying the corpus come on top of the fuzzing; a target that hangs must not hang the run.
    local limit=(env) # macOS has no timeout
    if command -v timeout >/dev/null; then limit=(timeout --kill-after=10 $((seconds + 120))); fi
    "${limit[@]}" \
        go test -run '^$' -fuzz "^$1\$" -fuzztime "${seconds}s" -fuzzminimizetime 10x "$2" </dev/null |
        tee "$log" | sed -E '/^fuzz: elapsed/d; /^PASS$/d'
}

# deadline_race: whether $log shows nothing but the end of the fuzzing time counted as a failure. Go before 1.27 does
# so when a worker is caught between two inputs (golang/go#75804). A finding always names the input that it wrote,
# and a target that fails by itself prints lines of its own file.
deadline_race() {
    grep -qE '^ +context deadline exceeded$' "$log" &&
        ! grep -qE 'Failing input written to|_test\.go:|^panic:|hung or terminated' "$log"
}

while IFS=: read -r file func; do
    [[ -n $file ]] || continue
    dir=$(dirname "$file")
    name=${func#func }
    echo "fuzz: $name in $dir"
    for try in 1 2 3; do
        if fuzz_once "$name" "$dir"; then break; fi
        if ! deadline_race || ((try == 3)); then exit 1; fi
        echo "fuzz: $name ended by its own clock, without a finding (golang/go#75804): once more"
    done
done <<<"$targets"
