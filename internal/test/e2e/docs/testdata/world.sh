#!/usr/bin/env bash
# world.sh PROGRAMS PAGE: follows a page of the documentation, on a machine of its own as far as network and processes go:
# a node on this machine's usual ports, and a cluster of three on others. PAGE is a script made of the page's commands.
set -euo pipefail
programs=$1 page=$2

ip link set lo up
for n in 1 2 3; do ip address add "10.0.0.$n/32" dev lo; done
mount -t tmpfs tmpfs /root # what commands leave in the home directory
cp -a /etc /root/etc
mount --bind /root/etc /etc
mkdir -p /etc/holdfast
groupadd --force --system holdfast
printf '127.0.0.1 localhost\n10.0.0.1 n1\n10.0.0.2 n2\n10.0.0.3 n3\n' >/etc/hosts

# What the examples speak of.
mkdir -p /root/tools /root/reader
ln -s "$programs" /root/reader/bin
cd /root/reader
printf '#!/bin/sh\ntrue\n' | tee report.sh deploy.sh /root/tools/make /root/tools/python >/dev/null
chmod +x report.sh deploy.sh /root/tools/*
export PATH=$programs:/root/tools:$PATH HOME=/root HOLDFAST_LOG_LEVEL=error
unset XDG_STATE_HOME

holdfastd &
for n in 1 2 3; do
    HOLDFAST_NODE=n$n HOLDFAST_NATIVE_ADDR=10.0.0.$n:7620 HOLDFAST_HTTP_ADDR=10.0.0.$n:7621 HOLDFAST_CLUSTER_SECRET=between-the-nodes-1 \
        HOLDFAST_DATA_DIR=/root/n$n HOLDFAST_ALLOW_ANONYMOUS=true \
        HOLDFAST_PEERS=n1=http://10.0.0.1:7621,n2=http://10.0.0.2:7621,n3=http://10.0.0.3:7621 holdfastd &
done
unset HOLDFAST_LOG_LEVEL
for host in localhost 10.0.0.{1,2,3}; do
    for ((tries = 0; ; tries++)); do
        curl -fsS "http://$host:7621/readyz" >/dev/null 2>&1 && break
        ((tries < 300)) || { echo "$host does not become ready" >&2; exit 1; }
        sleep 0.1
    done
done

# What the examples look at.
for key in billing/1 billing/2 batch/nightly; do holdfast acquire "$key" --lease 1h --owner batch-7 >/dev/null; done

# session COMMAND: one that the page shows at a terminal, perhaps until Ctrl-C. Questions are answered with yes.
session() {
    local code=0
    timeout --foreground -s INT 3 script -qefc "$1" /dev/null <<<y || code=$?
    [[ $code == 0 || $code == 124 || $code == 130 ]] || { echo "exit code $code" >&2; exit 1; }
}

# shellcheck disable=SC1090 # made by the test
source "$page"
