#!/usr/bin/env bash
# Installs the .deb under a running systemd and follows the documented steps. run.sh provides the namespaces.
set -euxo pipefail
env=/etc/holdfast/env log=/run/holdfastd.log
trap 'cat "$log"; systemctl status --no-pager holdfastd' ERR

# block PAGE TEXT prints the code block of an installed page that contains TEXT.
block() {
    awk -v text="$2" 'BEGIN { RS = "```[a-z]*\n" } NR % 2 == 0 && index($0, text) { print; found = 1 } END { exit !found }' \
        "/usr/share/doc/holdfast/docs/running/$1.md"
}

follow() { block "$@" | bash -eu; }

eventually() {
    for _ in {1..300}; do if "$@"; then return; else sleep 0.1; fi; done
    return 1
}

# acquire KEY [AUTH_TOKEN] prints the HTTP status.
acquire() {
    curl -sL --noproxy '*' -o /dev/null -w '%{http_code}' -H "X-Holdfast-Auth: ${2:-}" -X POST "127.0.0.1:7621/v1/acquire?key=$1&lease=600&try=true"
}

# restart_with SETTINGS also ends the test unless check-service predicts the result. Stopping first keeps systemd from retrying with a file that is half written.
restart_with() {
    systemctl stop holdfastd
    printf '%b' "$1" >"$env"
    checked=0 started=0
    holdfastd check-service 2>check.log || checked=$?
    systemctl start holdfastd || started=2
    if ((checked != started)); then cat check.log && exit 1; fi
    return $started
}

# override DIRECTIVES replaces a drop-in of the unit.
override() {
    printf '[Service]\n%b\n' "$1" >/etc/systemd/system/holdfastd.service.d/override.conf
    systemctl daemon-reload
}

mkdir /etc/systemd/system/holdfastd.service.d # there is no journald
printf '[Service]\nStandardOutput=append:%s\n' "$log" >/etc/systemd/system/holdfastd.service.d/log.conf
dpkg --path-include='*' --no-triggers --install "${REPO:?}"/bin/release/*.deb

rm -f /usr/bin/kill # as on a minimal system
[[ $(holdfastd check-service) == valid && -z $(ls -A /var/lib/holdfast) ]]

: 'The journal survives an upgrade and a restart without the file.'
systemctl start holdfastd
[[ $(acquire kept) == 200 ]]
pid=$(systemctl show -P MainPID holdfastd)
[[ $(stat -c %U "/proc/$pid") == holdfast ]]
echo 'export HOLDFAST_UI=off' >>"$env"
dpkg --path-include='*' --no-triggers --install "$REPO"/bin/release/*.deb 2>upgrade.log
grep 'systemd would ignore this line' upgrade.log
grep 'will not start' upgrade.log
[[ $(systemctl show -P MainPID holdfastd) == "$pid" ]]
rm "$env"
systemctl restart holdfastd
[[ $(acquire kept) == 409 ]]

: 'A root-only file changes settings and other variables.'
token=only-for-this-test
install -m 600 /dev/null "$env"
restart_with "HOLDFAST_AUTH_TOKEN=only-for-\\\\\nthis-test\nHOLDFAST_JOURNAL=interval\nGOMEMLIMIT=1GiB\n"
[[ $(acquire kept) == 401 && $(acquire kept $token) == 409 ]]
[[ $(grep -zcxE 'HOLDFAST_JOURNAL=interval|GOMEMLIMIT=1GiB' "/proc/$(systemctl show -P MainPID holdfastd)/environ") == 2 ]]

: 'The service does not start if systemd would drop the auth token.'
for before in 'export ' '\xef\xbb\xbf' 'A=\xe9\n' 'A="\n' '# \\\n'; do
    : >"$log"
    if restart_with "${before}HOLDFAST_AUTH_TOKEN=$token\n"; then exit 1; fi
    grep "$env: line 1: systemd would" "$log"
done

: 'A secret that only a shell would expand is refused, even in single quotes.'
# shellcheck disable=SC2016 # not to be expanded
literal='${LOCK_SERVER_TOKEN}'
if restart_with "HOLDFAST_AUTH_TOKEN=$literal\n"; then exit 1; fi
: >"$log"
if restart_with "HOLDFAST_AUTH_TOKEN='$literal'\n"; then exit 1; fi
for file in check.log "$log"; do grep 'easy to guess' "$file"; done

: 'The check and the start explain the sandbox.'
install -d -o holdfast /var/opt/holdfast /var/tmp/holdfast /run/user/holdfast
if restart_with 'HOLDFAST_DATA_DIR=/var/opt/holdfast\n'; then exit 1; fi
for file in check.log "$log"; do grep ReadWritePaths=/var/opt/holdfast "$file"; done
override ReadWritePaths=/var/opt/holdfast
restart_with 'HOLDFAST_DATA_DIR=/var/opt/holdfast\n'
like_home='HOLDFAST_DATA_DIR=/run/user/holdfast\nHOLDFAST_JOURNAL=off\n' # a journal in /run is refused
if restart_with "$like_home"; then exit 1; fi
for file in check.log "$log"; do grep 'ReadWritePaths=/run/user/holdfast and ProtectHome=read-only' "$file"; done
override 'ReadWritePaths=/run/user/holdfast\nProtectHome=read-only'
restart_with "$like_home"
for volatile in /var/tmp/holdfast /run/user/holdfast; do
    : >"$log"
    if restart_with "HOLDFAST_DATA_DIR=$volatile\n"; then exit 1; fi
    for file in check.log "$log"; do grep 'every restart would lose all locks' "$file"; done
done
echo "$token" | install -m 644 /dev/stdin /var/tmp/token
echo "$token" | install -m 600 /dev/stdin /etc/holdfast/root-only
for bad in HOLDFAST_DATA_DIR=/var/tmp/holdfast/data HOLDFAST_AUTH_TOKEN_FILE={/var/tmp/token,/etc/holdfast/root-only} 'GOMEMLIMIT=1GiB # heap' \
    HOLDFAST_DATA_DIR=/var/opt/missing/data HOLDFAST_HTTP_ADDR={127.0.0.1:443,10.9.9.9:7621}; do
    if restart_with "HOLDFAST_ALLOW_ANONYMOUS=true\n$bad\n"; then exit 1; fi
done

: 'The check knows which ports the service can open.'
systemd-run --unit other --service-type notify holdfastd --native-addr 7630 --http-addr 7631 --journal off
if restart_with 'HOLDFAST_HTTP_ADDR=7631\n'; then exit 1; fi
systemctl stop other
for bounding in '' CapabilityBoundingSet=~CAP_SYS_ADMIN; do
    override "AmbientCapabilities=CAP_NET_BIND_SERVICE\n$bounding"
    if restart_with 'HOLDFAST_HTTP_ADDR=443\n'; then exit 1; fi
done
override 'AmbientCapabilities=CAP_NET_BIND_SERVICE\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE'
restart_with 'HOLDFAST_HTTP_ADDR=443\n'
override 'AmbientCapabilities=cap_net_bind_service\nCapabilityBoundingSet=~'
restart_with 'HOLDFAST_HTTP_ADDR=443\n'
restart_with ''
holdfastd check-service

: 'The check follows drop-ins.'
override 'Environment=\nStateDirectory='
if restart_with ''; then exit 1; fi
# shellcheck disable=SC2016 # for systemd
override 'Environment="FLAGS=--data-dir %S/other"\nStateDirectory=other\nExecStart=\nExecStart=/usr/bin/holdfastd $FLAGS'
restart_with 'HOLDFAST_DATA_DIR=/missing/data\n'
eventually test -s /var/lib/other/journal
override ''

: 'The recipes for a cluster and for Raft mode work where the service already runs. The other two nodes run beside it.'
restart_with ''
chown :holdfast "$env" && chmod 640 "$env" # as packaged
follow cluster /dev/urandom
follow cluster chown
block cluster HOLDFAST_PEERS= | sed 's/10.0.0.1:/127.0.0.1:/; s/10.0.0.2:762/127.0.0.1:763/; s/10.0.0.3:762/127.0.0.1:764/' >"$env"
follow cluster 'systemctl enable'
[[ $(acquire job) == 401 ]]
follow install 'systemctl stop'
block cluster HOLDFAST_CLUSTER_MODE=raft >>"$env"
for node in n2:763 n3:764; do
    install -d -o holdfast "/var/opt/${node%:*}"
    systemd-run --uid holdfast --unit "${node%:*}" holdfastd --config "$env" --node "${node%:*}" \
        --data-dir "/var/opt/${node%:*}" --native-addr "${node#*:}0" --http-addr "${node#*:}1"
done
follow cluster 'systemctl enable'
eventually holdfast --auth-token-file /etc/holdfast/token run job -- true
[[ $(acquire job) == 401 && -d /var/lib/holdfast/raft && ! -e /var/lib/holdfast/journal.old ]]
systemctl stop n2 n3 holdfastd

: 'The service can read the tokens file and the TLS files, also on a reload.'
rm -r /var/lib/holdfast
follow security 'holdfast token ci'
holdfast setup cluster a=a.example b=b.example c=c.example
cd cluster
follow security n1/node.crt
follow security ann.crt
install -g holdfast -m 640 n1/* /etc/holdfast/
restart_with "HOLDFAST_TOKENS_FILE=/etc/holdfast/tokens\n$(block security HOLDFAST_TLS_KEY=)\nHOLDFAST_TLS_CLIENT_CA=/etc/holdfast/ca.crt\n"
holdfast token late --scope lock --file /etc/holdfast/tokens >late.token
systemctl reload holdfastd
holdfast --tls-ca ca.crt --tls-cert ann.crt --tls-key ann.key --tls-server-name n1.example --addr localhost:7620 --auth-token-file late.token run job -- true

: 'A reload fails if the node refuses a file, and the node keeps running.'
pid=$(systemctl show -p MainPID holdfastd)
for file in /etc/holdfast/{tokens,node.key}; do
    chmod g-r "$file"
    if systemctl reload holdfastd; then exit 1; fi
    grep "holdfastd reload: .*$file" "$log"
    chmod g+r "$file"
    systemctl reload holdfastd
done
test "$(systemctl show -p MainPID holdfastd)" = "$pid"
