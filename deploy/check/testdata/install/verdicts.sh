#!/usr/bin/env bash
# Compares check-service with real starts, and shows that it changes nothing. run.sh provides the namespaces and systemd.
set -Eeuxo pipefail
env=/etc/holdfast/env drop_ins=/etc/systemd/system/holdfastd.service.d
start='ExecStart=\nExecStart='
trap 'cat check.log; systemctl status --no-pager holdfastd' ERR

# configure SETTINGS DIRECTIVES
configure() {
    printf '%b\n' "$1" >"$env"
    printf '[Service]\n%b\n' "$2" >"$drop_ins/override.conf"
    systemctl daemon-reload
}

traces() {
    find /run -maxdepth 3 -name '*holdfast*'
    systemctl list-units --all --plain --no-legend 'holdfastd_*'
    systemctl show -p MainPID -p NeedDaemonReload holdfastd
}

# check CODE [TEXT] runs the check, which must leave nothing behind.
check() {
    local code=0 before
    before=$(traces)
    holdfastd check-service >check.log 2>&1 || code=$?
    [[ $code == "$1" && $(traces) == "$before" && $(<check.log) == *"${2:-}"* && $(<check.log) != *only-for-this-test* ]]
}

# compare CODE TEXT SETTINGS DIRECTIVES [START] checks the stopped service, and then starts it, with the result START or CODE.
compare() {
    local started=0
    systemctl stop holdfastd || [[ $(systemctl show -P LoadState holdfastd) == bad-setting ]]
    configure "$3" "$4"
    check "$1" "$2"
    systemctl start holdfastd && systemctl is-active holdfastd || started=2
    [[ $started == "${5:-$1}" ]]
}

mount --make-rshared / # as outside a container; credentials need it
mkdir "$drop_ins" /etc/systemd/system/service.d
dpkg --path-include='*' --no-triggers --install "${REPO:?}"/bin/release/*.deb
mount -t tmpfs tmpfs /tmp # other tests' machines share it
check 0
[[ $(<check.log) == valid && -z $(ls -A /var/lib/holdfast) ]]

: 'The verdict is that of a start.'
echo only-for-this-test | install -g holdfast -m 640 /dev/stdin /etc/holdfast/token
printf 'HOLDFAST_MAX_LEASE=1h\nexport A=only-for-this-test\n' >/etc/holdfast/more.env
compare 2 'permission denied' HOLDFAST_AUTH_TOKEN_FILE=/etc/holdfast/token Group=daemon
compare 2 'bind: permission denied' HOLDFAST_HTTP_ADDR=443 User=root
compare 2 217/USER '' User=missing
compare 2 'start: status=226/NAMESPACE' '' ReadWritePaths=/missing
compare 2 'start: status=243/CREDENTIALS' '' LoadCredential=token:/missing
compare 2 NOTIFY_SOCKET '' 'TimeoutStartSec=3\nUnsetEnvironment=NOTIFY_SOCKET'
compare 2 AF_UNIX '' 'TimeoutStartSec=3\nRestrictAddressFamilies=~AF_UNIX'
compare 0 valid '' 'Type=exec\nRestrictAddressFamilies=~AF_UNIX'
install -d -o holdfast /var/opt/bound
compare 0 valid HOLDFAST_DATA_DIR=/var/opt/data BindPaths=/var/opt/bound:/var/opt/data
compare 2 209/STDOUT '' StandardOutput=append:/missing/log
compare 0 valid '' StandardOutput=append:/run/holdfast.log
compare 2 EnvironmentFile= '' EnvironmentFile=/missing
compare 2 condition '' '[Unit]\nConditionPathExists=/missing'
compare 2 missing.service '' '[Unit]\nRequires=missing.service'
compare 2 'more than one ExecStart=' '' ExecStart=/usr/bin/holdfastd
compare 2 /missing '' "$start/missing"
compare 2 'needs an argument' '' "$start/usr/bin/holdfastd --node"
compare 2 'instead of a node' '' "$start/usr/bin/holdfastd --version"
compare 2 '"very soon"' '' 'Environment=A=b \\\n# c\n "HOLDFAST_MAX_LEASE=very soon"'
compare 0 valid '' "${start}holdfastd \\\\\n --ui off"
compare 0 valid '' 'LoadCredential=token:/etc/holdfast/token\nEnvironment=HOLDFAST_AUTH_TOKEN_FILE=%d/token'
compare 0 valid HOLDFAST_AUTH_TOKEN_FILE=/run/credentials/holdfastd.service/token LoadCredential=token:/etc/holdfast/token
cp /etc/holdfast/more.env /etc/holdfast/holdfastd.env
compare 0 'holdfastd.env: line 2' HOLDFAST_MAX_LEASE=soon EnvironmentFile=/etc/holdfast/%N.env

: 'Required mounts are mounted, but not under a running node.'
volume='var-my\x2dvolume.mount' data='HOLDFAST_DATA_DIR=/var/my-volume'
printf '[Mount]\nWhat=tmpfs\nWhere=/var/my-volume\nType=tmpfs\nOptions=mode=700,uid=%s\n' "$(id -u holdfast)" >"/etc/systemd/system/$volume"
printf '[Mount]\nWhat=/missing\nWhere=/var/bad\nType=none\n' >/etc/systemd/system/var-bad.mount
for needs in RequiresMountsFor=/var/my-volume {Requires,BindsTo}="${volume/\\/\\\\}\nAfter=${volume/\\/\\\\}"; do
    compare 0 valid "$data" "ReadWritePaths=/var/my-volume\n[Unit]\n$needs"
    check 0
    systemctl stop holdfastd "$volume"
done
compare 2 'mount that fails' '' '[Unit]\nRequiresMountsFor=/var/bad'
compare 2 'mount that fails' '' '[Unit]\nRequires=var-bad.mount\nAfter=var-bad.mount'
compare 2 missing.mount '' '[Unit]\nRequires=missing.mount'
compare 0 valid '' ''
configure '' '[Unit]\nRequiresMountsFor=/var/my-volume'
check 1 'stop the service first'
[[ $(systemctl show -P ActiveState "$volume") == inactive ]]

: 'A failure is no verdict if the check has skipped something that runs before the node.'
compare 2 HOLDFAST_MAX_KEYS HOLDFAST_MAX_KEYS=abc ExecStartPost=/bin/true
fetch='/usr/bin/install -o holdfast /etc/holdfast/token /run/fetched'
printf '[Service]\nType=oneshot\nExecStart=%s\n' "$fetch" >/etc/systemd/system/fetch.service
for directives in "ExecStartPre=+$fetch" "ExecCondition=+$fetch" '[Unit]\nRequires=fetch.service\nAfter=fetch.service'; do
    compare 1 'cannot check' HOLDFAST_AUTH_TOKEN_FILE=/run/fetched "$directives" 0
    compare 0 'does not' HOLDFAST_AUTH_TOKEN_FILE=/run/fetched "$directives"
    rm -f /run/fetched
done

: 'Lines that systemd ignores are reported, without their secrets, and stay ignored.'
compare 0 'override.conf:2: Invalid syntax' '' 'Environment=HOLDFAST_AUTH_TOKEN=\\qonly-for-this-test'
compare 0 'override.conf:2: Failed to resolve' '' 'Environment=HOLDFAST_AUTH_TOKEN=%zonly-for-this-test'
for line in 'SetCredential=token:only-for-this-test\\q' PassEnvironment=A=only-for-this-test EnvironmentFile=A=only-for-this-test only-for-this-test==; do
    compare 0 'override.conf:2: ' '' "$line"
done
echo Environment=HOLDFAST_MAX_LEASE=soon >"$drop_ins/with no section.conf"
compare 0 'with no section.conf:1: Assignment outside of section' '' ''
rm "$drop_ins/with no section.conf"
check 1 daemon-reload

: 'No wrapper and no other holdfastd runs.'
systemctl stop holdfastd
rm -r /var/lib/holdfast
mkdir /usr/local/other
printf '#!/bin/sh\nexec env -i /usr/bin/holdfastd --data-dir /var/lib/holdfast\n' | install /dev/stdin /usr/local/other/holdfastd
cp /usr/bin/holdfastd /usr/local/other/copy
for directives in "$start"{/usr/local/other/{holdfastd,copy},'/bin/sh -c holdfastd','@/usr/bin/holdfastd name'} \
    BindReadOnlyPaths=/usr/local/other/holdfastd:/usr/bin/holdfastd; do
    configure '' "$directives"
    check 1 'might start a node'
done
configure '' 'ExecStartPre=/usr/local/other/holdfastd check-env --config /dev/null'
check 0 'does not run ExecStartPre=/usr/local/other/holdfastd'
[[ -z $(ls -A /var/lib/holdfast) ]]

: 'A node that starts during the check is not taken for another program on its ports.'
configure '' ''
cat >/usr/local/other/systemctl <<'END'
#!/bin/sh
if [ "$1" = start ]; then /usr/bin/systemctl start holdfastd; fi
exec /usr/bin/systemctl "$@"
END
chmod +x /usr/local/other/systemctl
PATH=/usr/local/other:$PATH /usr/bin/holdfastd check-service

: 'A running node is not disturbed.'
compare 0 valid '' 'RuntimeDirectory=holdfast\nPIDFile=/run/holdfast/pid\nStandardOutput=truncate:/run/holdfast.log'
systemctl show -P MainPID holdfastd >/run/holdfast/pid
systemd-run --unit other --service-type notify holdfastd --native-addr 7630 --http-addr 7631 --journal off
state() { stat -c '%n %U %G %a %i' /var/lib/holdfast{,/journal} /run/holdfast/pid && head -1 /run/holdfast.log && systemctl is-active other; }
before=$(state)
check 0
harm='/bin/rm /var/lib/holdfast/journal'
printf '[Service]\nExecStopPost=-%s\n' "$harm" >/etc/systemd/system/service.d/all.conf
for directives in Exec{Condition,StartPre,StartPost,Stop,StopPost}"=$harm" '[Unit]\nConflicts=other.service %n' StateDirectoryMode=0755 \
    '[Install]\nAlias=other.service' Group=holdfast "User=$(id -u holdfast)"; do
    configure '' "RuntimeDirectory=holdfast\n$directives"
    check 0
done
rm /etc/systemd/system/service.d/all.conf
for directives in User=daemon User= Group=daemon DynamicUser=yes; do
    configure '' "$directives"
    check 1 'stop the service first'
done
configure HOLDFAST_HTTP_ADDR=7631 ''
check 2 'address already in use'
[[ $(state) == "$before" ]]

: 'An interrupted check leaves nothing behind.'
mkfifo /run/blocks
configure '' StandardOutput=append:/run/blocks
before=$(traces)
for signal in INT TERM HUP; do
    holdfastd check-service 2>check.log &
    for _ in {1..300}; do if [[ $(systemctl list-jobs) == *holdfastd_check*running* ]]; then break; else sleep 0.1; fi; done
    kill -"$signal" $!
    code=0
    wait $! || code=$?
    [[ $code == 1 && $(traces) == "$before" ]]
done

: 'systemd removes the private directories of the copies, in the background.'
private() { find /tmp /var/tmp -maxdepth 1 -name '*holdfastd_check*'; }
for _ in {1..300}; do if [[ -z $(private) ]]; then break; else sleep 0.1; fi; done
[[ -z $(private) ]]

: 'Without root or systemd there is no verdict.'
[[ $(setpriv --reuid holdfast holdfastd check-service 2>&1 || echo "$?") == *$'as root\n1' ]]
[[ $(unshare --mount sh -c 'mount -t tmpfs tmpfs /run && holdfastd check-service' 2>&1 || echo "$?") == *'systemd is not running'*$'\n1' ]]
