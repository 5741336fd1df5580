#!/bin/sh
# Runs before the files are unpacked, because /etc/holdfast belongs to the group.
set -e
getent group holdfast >/dev/null || groupadd --system holdfast
getent passwd holdfast >/dev/null ||
    useradd --system --gid holdfast --home-dir /var/lib/holdfast --shell /usr/sbin/nologin --comment 'Holdfast lock server' holdfast
