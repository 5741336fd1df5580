#!/usr/bin/env bash
# Shows what a cluster does when things go wrong: starts deploy/docker-compose.yml with a canary that takes locks all the
# time, kills the active, brings it back, cuts it off, and tells what the canary felt. Stops everything at the end.
#
# DEMO_PICTURES=DIR also takes pictures of n2's dashboard at each step, with Chromium.
# DEMO_PROJECT and DEMO_COMPOSE_FILE replace the Compose project and file, so that demos can run side by side.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }
fail() { echo "demo: $*" >&2; exit 1; }

export HOLDFAST_CLUSTER_MODE=${MODE:-priority}
[[ $HOLDFAST_CLUSTER_MODE =~ ^(priority|raft)$ ]] || fail "MODE is priority or raft, not $MODE"
export HOLDFAST_NATIVE_STANDBY=redirect # the canary reaches every node, and role_is asks each one for its own role
raft() { [[ $HOLDFAST_CLUSTER_MODE == raft ]]; }

docker info >/dev/null 2>&1 || fail "no Docker engine answers here: start one, or look at 'make cluster', which needs none"
if docker compose version >/dev/null 2>&1; then compose=(docker compose); else compose=(docker-compose); fi
command -v "${compose[0]}" >/dev/null || fail "install Docker Compose"

file=${DEMO_COMPOSE_FILE:-deploy/docker-compose.yml}
ports=$(sed -nE 's/.*"127\.0\.0\.1:([0-9]+):7621".*/\1/p' "$file")
for port in $ports; do # the image takes minutes to build
    if (: <>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then fail "port $port is in use: stop 'make run', 'make cluster' or what else listens there"; fi
done

project=${DEMO_PROJECT:-holdfast-demo}
compose+=(-p "$project" -f "$file")
network=${project}_holdfast
canary=${project}-canary

stop() {
    trap - EXIT INT TERM
    say "Stopping"
    docker rm -f "$canary" >/dev/null 2>&1 || true
    "${compose[@]}" down -v 2>&1 | tail -n 1
}
trap stop EXIT INT TERM

# container SERVICE: also one that has stopped. Asking Compose v1 would cost half a second of CPU time for each poll.
container() { docker ps -aq -f "label=com.docker.compose.project=$project" -f "label=com.docker.compose.service=$1"; }

# ask NODE PATH: what a node says, asked inside its container, which has the address whatever the network does.
ask() { docker exec "$(container "$1")" /bin/holdfast "${@:2}"; }

# until_true SECONDS WHAT CMD…: waits for CMD to succeed.
until_true() {
    local end=$((SECONDS + $1)) what=$2
    shift 2
    until "$@" >/dev/null 2>&1; do
        if ((SECONDS >= end)); then
            "${compose[@]}" logs --no-color --tail 60 >&2 || true # stop removes the containers and their logs
            fail "$what: timed out; the nodes' logs are above"
        fi
        sleep 0.5
    done
}

role_is() { [[ $(ask "$1" ping -c 1 -o json) == *"\"role\": \"$2\""* ]]; }

# Each failback doubles the 5 s delay of the next. In Raft mode n2 may take over from n3 after each of the two failovers,
# so n1 can wait 40 s, and a slow disk write starts that delay again.
failback_timeout=30
if raft; then failback_timeout=120; fi

# In Raft mode either standby may win the election.
failed_over() { role_is n2 active || { raft && role_is n3 active; }; }

canary_is_ready() { [[ $(docker logs "$canary" 2>&1) == *"locks are held"* ]]; }

# felt: what the canary has told since it was asked last.
lines=0
felt() {
    local line
    while IFS= read -r line; do
        echo "    $line"
        lines=$((lines + 1))
    done < <(docker logs "$canary" 2>&1 | tail -n "+$((lines + 1))")
}

# picture NAME: n2's overview as it is now.
picture() {
    [[ -n ${DEMO_PICTURES:-} ]] || return 0
    local profile
    profile=$(mktemp -d)
    chromium --headless --no-sandbox --disable-gpu --disable-background-networking --disable-component-update --disable-sync \
        --user-data-dir="$profile" --hide-scrollbars --window-size=1280,900 --virtual-time-budget=1500 \
        --screenshot="$DEMO_PICTURES/$1.png" http://localhost:7631/ >/dev/null 2>&1 || echo "    no picture: chromium failed" >&2
    rm -rf "$profile"
}

say "Building the image and starting three nodes"
started=$(tools/image.sh 2>&1 && "${compose[@]}" up -d 2>&1) || { tail -n 20 <<<"$started"; fail "see above"; }
until_true 30 "n1 becomes active" role_is n1 active
for standby in n2 n3; do until_true 30 "$standby joins" role_is "$standby" standby; done
echo "    dashboards: http://localhost:7621  http://localhost:7631  http://localhost:7641"

say "A canary takes locks all the time, and holds 100 through all that follows"
docker run -d --name "$canary" --network "$network" --entrypoint /bin/holdfast holdfast \
    canary --addr n1,n2,n3 --hold 100 >/dev/null
until_true 60 "the canary takes its locks" canary_is_ready
sleep 3
picture 1-before

say "n1 is killed (kill -9): a standby takes over"
docker kill -s KILL "$(container n1)" >/dev/null
until_true 10 "failover" failed_over
sleep 1
felt
picture 2-killed

say "n1 comes back: it copies what it missed, waits for the failback delay, and takes over again"
docker start "$(container n1)" >/dev/null
until_true "$failback_timeout" "n1 takes over again" role_is n1 active
sleep 1
felt
picture 3-back

say "n1 loses the network: a standby takes over after a second of silence"
docker network disconnect "$network" "$(container n1)"
until_true 10 "failover" failed_over
sleep 5 # the canary's host is silent to it, not gone: that takes longer to be sure of
felt
picture 4-cut-off
if raft; then
    say "Without a majority, n1 refuses to grant a lock"
    if refusal=$(ask n1 acquire isolated --lease 30s --try 2>&1); then fail "the isolated n1 granted a lock"; fi
    grep -m1 'no active node' <<<"    $refusal" || fail "the isolated n1 failed for another reason: $refusal"
    healing="n1 catches up and takes over again"
else
    echo "    n1 keeps serving on its side of the partition; with MODE=raft it would refuse"
    healing="of two actives the lower one steps down, and their locks are merged"
fi

say "The network is back: $healing"
docker network connect --alias n1 "$network" "$(container n1)"
until_true "$failback_timeout" "n1 is active" role_is n1 active
until_true 10 "n2 steps down" role_is n2 standby
sleep 1
felt

say "n1 is stopped, as for an upgrade: it hands over first"
docker stop "$(container n1)" >/dev/null
until_true 10 "failover" failed_over
sleep 1
felt

say "What the canary saw in all"
docker kill -s INT "$canary" >/dev/null
code=$(docker wait "$canary")
felt
((code == 0)) || fail "locks were lost, or tokens went back: see above"

if [[ -t 0 ]]; then
    say "The cluster is still there to look at: Enter stops it"
    read -r
fi
