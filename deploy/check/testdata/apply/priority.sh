# shellcheck shell=bash
# A folder in priority mode.
succeeds 'holdfast setup cluster n1=lock-a.test n2=10.0.0.2 n3=db7; sed -i /CLUSTER_MODE/d cluster/*/env'
succeeds "holdfast apply cluster --package holdfast-$NEW.deb"
start_canary
succeeds "holdfast setup cluster --add n4=10.0.0.4; holdfast apply cluster --package holdfast-$NEW.deb"
printed '^Healthy: all 4 nodes'
succeeds 'holdfast setup cluster --remove n4; holdfast apply cluster'
printed '^Healthy: all 3 nodes'
as_root n4 '! systemctl -q is-active holdfastd' || fail "n4 is running"
stop_canary
