#!/usr/bin/env bash
# walkthrough.sh SCRIPT: runs SCRIPT, which walkthrough_test.go makes from docs/running/production.md, in its own network, mount and PID
# namespaces. They are "your machine"; each of the three nodes has a network namespace, files and a systemd of its own.
# REPO is a repository in which a release was built.
#
# The page's commands run unchanged, except that scp and ssh enter the node's namespaces instead of connecting to it.
set -euo pipefail
here=$(dirname "$0")
# shellcheck source=deploy/check/testdata/install/machine.sh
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
}

# walkthrough.sh --node N is the node nN. It shuts down when /srv/power is closed.
if [[ $1 == --node ]]; then
    prepare_machine
    ip link add name eth0 type veth peer name "n$2" netns 1
    ip address add "10.0.0.$2/24" dev eth0
    ip link set eth0 up
    boot_systemd
    echo "$systemd" >"/srv/n$2.pid"
    cat </srv/power
    exit
fi

# Each machine's home directory is /srv/NAME, where the others see it too.
mount -t tmpfs -o mode=755 tmpfs /srv
for machine in n1 n2 n3 workstation; do
    install -d -o nobody "/srv/$machine"
    cp "${REPO:?}"/bin/release/*.deb "/srv/$machine/"
done
install -D -m 4755 "$(command -v nsenter)" /srv/bin/enter # only these namespaces see it
install /dev/stdin /srv/bin/ssh <<'END'
#!/bin/bash -eu
if [[ $1 == -n ]]; then shift; exec </dev/null; fi
declare -A nodes=([root@lock-a.test]=n1 [root@10.0.0.2]=n2 [root@db7]=n3)
exec enter --target "$(<"/srv/${nodes[$1]}.pid")" --net --mount --pid --setuid 0 --setgid 0 env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin bash -c "${*:2}"
END
# As with scp, a new file gets the mode of its source, and an existing one keeps its mode and owner.
install /dev/stdin /srv/bin/scp <<'END'
#!/bin/bash -eu
target=${!#}
login=$(tr -d '[]' <<<"${target%:*}")
for file in "${@:1:$#-1}"; do
    path=${target##*:}/${file##*/}
    ssh "$login" "[ -e $path ] || install -m $(stat -c %a "$file") /dev/null $path; cat >$path" <"$file"
done
END

mkfifo /srv/power
exec {power}<>/srv/power
trap 'exec {power}>&-; wait' EXIT
ip link add name lan type bridge
ip address add 10.0.0.10/24 dev lan
ip link set lan up
for n in 1 2 3; do unshare --net --mount "$0" --node "$n" {power}>&- & done
for n in 1 2 3; do
    for _ in {1..300}; do if [[ -s /srv/n$n.pid ]]; then break; else sleep 0.1; fi; done
    ip link set "n$n" master lan up
done
prepare_machine

# as_root MACHINE COMMANDS
as_root() {
    local enter=()
    if [[ $1 != workstation ]]; then enter=(nsenter --target "$(<"/srv/$1.pid")" --net --mount --pid); fi
    "${enter[@]}" env -i -C "/srv/$1" HOME="/srv/$1" PATH=/usr/sbin:/usr/bin:/sbin:/bin timeout 120 bash -euo pipefail -c "$2" {power}>&-
}

# as_user COMMANDS runs them on the workstation, with the directory and the variables that the previous call left.
as_user() {
    # shellcheck disable=SC2016 # for the inner shell
    setpriv --reuid nobody --regid nogroup --clear-groups env -i -C /srv/workstation HOME=/srv/workstation PATH=/srv/bin:/usr/bin:/bin:/usr/local/bin \
        timeout 120 bash -aeuo pipefail -c 'if [[ -e ~/.state ]]; then source ~/.state; cd "$PWD"; fi; eval "$1"; export -p | grep "^declare -x " >~/.state' bash "$1" {power}>&-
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
source "$1"
