#!/bin/sh
# The package never starts or restarts the service: an unconfigured cluster node would serve on its own, and the nodes of a
# cluster must restart one at a time.
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
# After an upgrade dpkg passes "configure" and rpm 2. Warn now about a file that the next start would refuse.
case $1 in
configure | 2)
    /usr/bin/holdfastd check-env --config /etc/holdfast/env ||
        echo 'WARNING: the service holdfastd will not start, also after a crash or a reboot, until /etc/holdfast/env is fixed' >&2
    ;;
esac
