#!/bin/sh
# The package never starts or restarts the service: an unconfigured cluster node would serve on its own, and the nodes of a
# cluster must restart one at a time.
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
