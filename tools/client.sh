#!/usr/bin/env bash
# Measures what one Client of package client carries beside "holdfast bench": acquire and release pairs a second on two
# connections, all against one server, in turn within each round, so that a busy machine spoils all alike. Prints the median, the
# lowest and the highest, and the median of the ratios to bench with as many requests under way in the same round. Run "make build" first.
#
# It does so twice on two processors. "apart": the server has one, and client or bench the other, as on machines of their own; both
# processors are kept from falling asleep, for who sends to another machine wakes nobody. "together": nothing is pinned, and whoever
# takes more is left with less of a server.
#
# ROUNDS (7), PAIRS (400000, in each measurement of the client), PLACES ("apart together") and PORT (19820, the first of two) change the run.
set -euo pipefail
cd "$(dirname "$0")/.."
rounds=${ROUNDS:-7} pairs=${PAIRS:-400000} places=${PLACES:-apart together} port=${PORT:-19820}

work=$(mktemp -d)
pids=()
stop() {
    trap - EXIT INT TERM
    if ((${#pids[@]})); then kill "${pids[@]}" 2>/dev/null || true; fi
    wait
    rm -rf "$work"
}
trap stop EXIT INT TERM

go test -c -o "$work/client" ./client

# on CPU COMMAND…: runs it on that processor, or anywhere where nothing is pinned.
on() {
    local cpu=$1
    shift
    if [[ $place == apart ]]; then exec taskset -c "$cpu" "$@"; else exec "$@"; fi
}

# start: the server, alone on its processor but for what keeps both awake when nothing else runs.
start() {
    if [[ $place == apart ]]; then
        for cpu in 0 1; do
            on "$cpu" chrt --idle 0 bash -c 'while :; do :; done' &
            pids+=($!)
        done
    fi
    on 1 env HOLDFAST_NATIVE_ADDR="127.0.0.1:$port" HOLDFAST_HTTP_ADDR="127.0.0.1:$((port + 1))" HOLDFAST_LOG_LEVEL=error \
        XDG_STATE_HOME="$work" HOLDFAST_JOURNAL=off "${DAEMON:-bin/holdfastd}" &
    pids+=($!)
    curl -fsS -o "$work/ready" --retry 100 --retry-delay 0 --retry-max-time 10 --retry-all-errors "http://127.0.0.1:$((port + 1))/readyz" 2>>"$work/log" ||
        { cat "$work/log" >&2; exit 1; }
}

# load DEPTH: what bench reaches with so many requests under way on each connection.
load() {
    (on 0 bin/holdfast bench --addr "127.0.0.1:$port" -w pipelined -c 2 -d "$1" --tickets --warmup 100ms -t 1s -o json) |
        awk '/"operations_per_second":/ { printf "%.0f\n", $2 }'
}

# client BENCHMARK: what one of the package's benchmarks reaches.
client() {
    (on 0 "$work/client" -test.run '^$' -test.bench "^Benchmark$1\$" -test.benchtime "${pairs}x" -server "127.0.0.1:$port") |
        awk '/ns\/op/ { printf "%.0f\n", 1e9 / $3 }'
}

# row FILE BENCH TEXT
row() {
    paste "$work/$1" "$work/$2" | awk '{ print $1 / $2 }' | sort -n >"$work/ratios"
    sort -n "$work/$1" | awk -v text="$3" -v ratios="$work/ratios" '
        function median(v, n) { return (v[int((n + 1) / 2)] + v[int(n / 2) + 1]) / 2 }
        { v[NR] = $1 }
        END {
            while ((getline line <ratios) > 0) r[++n] = line
            printf "%-52s %8.0f  (%.0f to %.0f)  %3.0f %%\n", text, median(v, NR), v[1], v[NR], 100 * median(r, n)
        }'
}

for place in $places; do
    start
    for ((round = 0; round < rounds; round++)); do
        load 128 >>"$work/bench256"
        client AllPair/callers=2/keys=128 >>"$work/all256"
        client Pair/callers=256 >>"$work/each"
        client BarePair/callers=256 >>"$work/bare"
        load 256 >>"$work/bench512"
        client AllPair/callers=2/keys=256 >>"$work/all512"
    done
    kill "${pids[@]}"
    wait
    pids=()

    echo "$place:"
    row bench256 bench256 "holdfast bench, 256 under way"
    row all256 bench256 "AcquireAll and Release, 2 callers with 128 keys each"
    row each bench256 "Acquire and Release, 256 callers"
    row bare bench256 "the least that 256 goroutines take"
    row bench512 bench512 "holdfast bench, 512 under way"
    row all512 bench512 "AcquireAll and Release, 2 callers with 256 keys each"
    rm "$work"/{bench,all}{256,512} "$work"/{each,bare}
done
