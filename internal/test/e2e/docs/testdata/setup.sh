#!/usr/bin/env bash
# setup.sh PROGRAMS: tries a cluster from holdfast setup, in network, mount and PID namespaces of its own.
# The working directory has go-client, python-client, js-client and java-client.
set -euxo pipefail
export PATH=$1:$PATH HOME=$PWD
clients=$PWD

ip link set lo up
ip address add 10.0.0.1/32 dev lo
ip address add 10.0.0.2/32 dev lo
ip address add fd00::3/128 dev lo nodad
cp -a /etc etc
mount --bind etc /etc
printf '127.0.0.1 localhost\n10.0.0.1 lock-a.test\n' >/etc/hosts
mkdir -p /etc/holdfast /etc/chromium/policies/managed
hosts=(lock-a.test 10.0.0.2 '[fd00::3]')

eventually() {
    for _ in {1..300}; do if "$@"; then return; else sleep 0.1; fi; done
    return 1
}

# start_nodes starts each with its own /etc/holdfast. They share one network, so each listens on its host only.
start_nodes() {
    for i in 0 1 2; do
        mkdir "node$i"
        cp "n$((i + 1))"/* tokens "node$i/"
        # shellcheck disable=SC2016 # for the inner shell
        HOLDFAST_SUSPICION=5s unshare --mount sh -ec 'mount --bind "$1" /etc/holdfast; mount -t tmpfs tmpfs /var/lib
            exec env -u HOLDFAST_ADDRS -u HOLDFAST_TLS_CA -u HOLDFAST_AUTH_TOKEN_FILE \
                holdfastd --config /etc/holdfast/env --native-addr "$2:7620" --http-addr "$2:7621"' sh "node$i" "${hosts[i]}" &
        nodes[i]=$!
    done
    # shellcheck disable=SC1091 # made by holdfast setup
    source admin.env
    eventually is_healthy
}

is_healthy() {
    local status
    status=$(holdfast status) && [[ $status == Healthy* && $status != *WARNING* ]] && holdfast member can-stop n1
}

browser_opens() {
    [[ $(chromium --headless --no-sandbox --no-proxy-server --disable-component-update --dump-dom "https://$1:7621/" 2>/dev/null) == *'type="password"'* ]]
}

serves_certificate() {
    openssl s_client -connect "$1:7621" </dev/null 2>/dev/null | openssl x509 | cmp -s - "$2"
}

holdfast setup cluster "n1=${hosts[0]}" "n2=${hosts[1]}" n3=fd00::3
cd cluster
start_nodes

: 'A job holds a lock from here on.'
mkfifo finish
holdfast run jobs/long -- sh -c 'touch working; cat finish' &
job=$!
eventually test -e working

: 'The nodes load renewed certificates and a new token.'
holdfast setup . --renew
holdfast token jobs --scope lock --prefix jobs/ --file tokens >jobs.token
for i in 0 1 2; do
    if serves_certificate "${hosts[i]}" "n$((i + 1))/node.crt"; then exit 1; fi
    cp "n$((i + 1))/node.crt" tokens "node$i/"
    kill -HUP "${nodes[i]}"
    eventually serves_certificate "${hosts[i]}" "n$((i + 1))/node.crt"
done
eventually is_healthy

: 'Every client verifies a name and both kinds of IP address.'
if browser_opens "${hosts[0]}"; then exit 1; fi
printf '{"CACertificates": ["%s"]}' "$(grep -v -- ----- ca.crt | tr -d '\n')" >/etc/chromium/policies/managed/holdfast.json
for host in "${hosts[@]}"; do
    for client in "$clients"/{go,python,js,java}-client; do
        HOLDFAST_ADDRS=$host HOLDFAST_AUTH_TOKEN_FILE=$PWD/jobs.token timeout 90 "$client"
    done
    holdfast run jobs/cli --addr "$host" --auth-token-file jobs.token -- true
    curl -fsS --noproxy '*' --cacert ca.crt -H "Authorization: Bearer $(<admin.token)" "https://$host:7621/v1/locks" >/dev/null
    browser_opens "$host"
done

: 'The lock outlasts the active node too.'
active=$(holdfast status | sed -n 's/^n\(.\) is active.*/\1/p')
kill -KILL "${nodes[active - 1]}"
eventually holdfast run jobs/other --wait 1s -- true
code=0
holdfast acquire jobs/long --lease 30s --try || code=$?
((code == 75))
: >finish
wait "$job"

: 'Without one line, the same files start a cluster in priority mode.'
for node in "${nodes[@]}"; do kill -KILL "$node" || true; done
wait
rm -r node?
sed -i /HOLDFAST_CLUSTER_MODE=raft/d n?/env
start_nodes
holdfast member list | grep '^Priority mode'
