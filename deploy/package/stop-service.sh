#!/bin/sh
# On removal, as opposed to an upgrade, dpkg passes "remove" and rpm 0. The user and /var/lib/holdfast are kept.
case $1 in
remove | 0) if [ -d /run/systemd/system ]; then systemctl disable --now holdfastd || true; fi ;;
esac
