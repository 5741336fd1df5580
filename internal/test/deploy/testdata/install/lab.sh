#!/usr/bin/env bash
# lab.sh NODES SCRIPT: runs SCRIPT in network, mount and PID namespaces that were made for it. They are "your machine". Each of the
# nodes n1 to nNODES has a network namespace, files, a systemd and an sshd of its own. Their hosts are lock-a.test, 10.0.0.2, db7, and
# then 10.0.0.N. The user deploy can log in to them as root, or as deploy with sudo. PACKAGES is a directory with .deb and .rpm files.
set -euo pipefail
here=$(dirname "$0")
# shellcheck source=internal/test/deploy/testdata/install/machine.sh
source "$here/machine.sh"

prepare_machine() {
    ip link set lo up
    overlay_system
    printf '127.0.0.1 localhost\n10.0.0.1 lock-a.test\n10.0.0.3 db7\n' >/etc/hosts
    # Reading the real package databases takes seconds, so the machine lists only what the package depends on.
    for dir in /var/lib/apt/lists /var/lib/dpkg /var/cache/apt; do mount -t tmpfs -o mode=755 tmpfs "$dir"; done
    mkdir /var/lib/dpkg/{info,updates}
    touch /var/lib/dpkg/info/passwd.list
    printf '%s\n' 'Package: passwd' 'Status: install ok installed' 'Architecture: all' 'Version: 1' 'Maintainer: -' 'Description: -' >/var/lib/dpkg/status
    useradd --home-dir /srv/workstation --password '*' deploy
}

# start_sshd N
start_sshd() {
    echo 'deploy ALL=(root) NOPASSWD: ALL' >/etc/sudoers.d/deploy
    usermod --password '*' root
    mkdir /run/root # a home without this machine's startup files, which can be slow and share locks
    sed -i '/^root:/s,:/root:,:/run/root:,' /etc/passwd
    # This machine's programs do not come from RPM packages.
    mkdir -p /etc/rpm /run/sshd
    echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros
    # shellcheck disable=SC2016 # for the script
    printf '#!/bin/sh\nexec /usr/bin/rpm --nodeps "$@"\n' | install /dev/stdin /usr/local/bin/rpm
    ssh-keygen -q -t ed25519 -N '' -f /run/sshd.key
    echo "$(host_of "$1") $(</run/sshd.key.pub)" >>/srv/workstation/.ssh/known_hosts
    nsenter --target "$systemd" --net --mount --pid /usr/sbin/sshd -f /dev/null -h /run/sshd.key \
        -o AuthorizedKeysFile=/srv/workstation/.ssh/id_ed25519.pub -o StrictModes=no -o PidFile=none
}

host_of() {
    case $1 in
    1) echo lock-a.test ;;
    3) echo db7 ;;
    *) echo "10.0.0.$1" ;;
    esac
}

# lab.sh --node N is the node nN. It shuts down when /srv/power is closed.
if [[ $1 == --node ]]; then
    prepare_machine
    ip link add name eth0 type veth peer name "n$2" netns 1
    ip address add "10.0.0.$2/24" dev eth0
    ip link set eth0 up
    boot_systemd
    start_sshd "$2"
    echo "$systemd" >"/srv/n$2.pid"
    cat </srv/power
    exit
fi

mount -t tmpfs -o mode=755 tmpfs /srv # all machines see it
mkdir -p /srv/workstation/.ssh
cp "${PACKAGES:?}"/*.{deb,rpm} /srv/workstation/
ssh-keygen -q -t ed25519 -N '' -f /srv/workstation/.ssh/id_ed25519
printf 'User root
StrictHostKeyChecking yes
' >/srv/workstation/.ssh/config

mkfifo /srv/power
exec {power}<>/srv/power
trap 'exec {power}>&-; wait' EXIT
ip link add name lan type bridge
ip address add 10.0.0.10/24 dev lan
ip link set lan up
for n in $(seq "$1"); do unshare --net --mount "$0" --node "$n" {power}>&- & done
for n in $(seq "$1"); do
    for _ in {1..900}; do if [[ -s /srv/n$n.pid ]]; then break; else sleep 0.1; fi; done
    ip link set "n$n" master lan up
done
prepare_machine
chown -R deploy /srv/workstation

# as_root MACHINE COMMANDS
as_root() {
    local enter=()
    if [[ $1 != workstation ]]; then enter=(nsenter --target "$(<"/srv/$1.pid")" --net --mount --pid); fi
    "${enter[@]}" env -i -C /srv/workstation HOME=/run PATH=/usr/sbin:/usr/bin:/sbin:/bin timeout 120 bash -euo pipefail -c "$2" {power}>&-
}

# as_user COMMANDS runs them on the workstation, with the directory and the variables that the previous call left.
as_user() {
    # shellcheck disable=SC2016 # for the inner shell
    setpriv --reuid deploy --regid deploy --clear-groups env -i -C /srv/workstation HOME=/srv/workstation PATH=/srv/workstation/bin:/usr/bin:/bin:/usr/local/bin \
        timeout 600 bash -aeuo pipefail -c 'if [[ -e ~/.state ]]; then source ~/.state; cd "$PWD"; fi; eval "$1"; export -p | grep "^declare -x " >~/.state' bash "$1" {power}>&-
}

# The new cluster comes to be healthy. On a busy machine, one late write marks a node's disk as slow for ten seconds.
expect_healthy() {
    for ((tries = 0; ; tries++)); do
        status=$(as_user '(. cluster/admin.env; holdfast status)') || true
        if [[ $status == 'Healthy: all 3 nodes are in sync.'* ]]; then break; fi
        ((tries < 120)) || { echo "the cluster does not become healthy: $status" >&2; exit 1; }
        sleep 1
    done
}

# Every node serves its metrics to the scraper's token, and refuses a request without a token.
expect_metrics_only_with_a_token() {
    local folder=/srv/workstation/cluster n path url response
    local get=(curl -sS --noproxy '*' --cacert "$folder/ca.crt")
    for n in 1 2 3; do
        url=https://$(host_of "$n"):7621
        response=$("${get[@]}" -H "Authorization: Bearer $(<"$folder/prometheus.token")" "$url/metrics")
        grep -q '^holdfast_build_info{.*} 1$' <<<"$response" || { echo "n$n serves no metrics: $response" >&2; exit 1; }
        for path in /v1/locks /metrics; do
            response=$("${get[@]}" -o /dev/null -w '%{http_code}' "$url$path")
            [[ $response == 401 ]] || { echo "n$n responds to $path without a token with $response" >&2; exit 1; }
        done
    done
}

# Every node comes to serve the certificate that is in its folder, without a signal.
expect_renewed_certificates() {
    for n in 1 2 3; do
        for ((tries = 0; ; tries++)); do
            if openssl s_client -connect "10.0.0.$n:7621" </dev/null 2>/dev/null | openssl x509 | cmp -s - "/srv/workstation/cluster/n$n/node.crt"; then break; fi
            ((tries < 150)) || { echo "n$n keeps its old certificate" >&2; exit 1; }
            sleep 0.2
        done
    done
}

# shellcheck disable=SC1090 # made by the test
source "$2"
