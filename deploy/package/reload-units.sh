#!/bin/sh
# The package never starts or restarts the service: an unconfigured cluster node would serve on its own, and the nodes of a
# cluster must restart one at a time.
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload || true
# After an installation dpkg passes "configure", and rpm 2 if it is an upgrade. Warn now of what the next start would refuse.
case $1 in
configure | 2)
    sh /usr/share/holdfast/checkunit.sh /usr/bin/holdfastd >/dev/null
    [ $? != 2 ] || echo 'WARNING: the service holdfastd will not start, also after a crash or a reboot, until that is fixed' >&2
    ;;
esac
