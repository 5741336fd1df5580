# shellcheck shell=bash disable=SC2016 # the commands are for the operator's shell
# Changes to the way in which the nodes, and holdfast apply, reach each other.
succeeds 'holdfast setup cluster n1=lock-a.test n2=10.0.0.2 n3=db7'
succeeds "holdfast apply cluster --package holdfast-$OLD.deb"
start_canary

# A comment needs no restart, but this one would fail the next start of the previous release.
add_comment='sed -i "s/^HOLDFAST_AUDIT_PREFIXES=.*/& # all/"'
edit_fails "$add_comment n3/env" 'reload n3: '
succeeds "holdfast apply cluster --package holdfast-$NEW.deb"
succeeds "$add_comment cluster/n3/env; holdfast apply cluster"
printed '^reload n3: env$'

for secret in '$old,a-new-cluster-secret' 'a-new-cluster-secret,$old' a-new-cluster-secret; do
    succeeds ": \${old:=\$(<cluster/cluster-secret)}; echo $secret | tee cluster/*/cluster-secret >cluster/cluster-secret; holdfast apply cluster"
    printed '^reload n3: cluster-secret$'
done

# n3 moves to a blank machine with another host.
succeeds 'holdfast setup cluster --remove n3 --add n3=10.0.0.4; . cluster/admin.env'
fails "holdfast apply cluster --package holdfast-$NEW.deb" 'a node of that name is running elsewhere'
as_root n3 'systemctl disable --now holdfastd'
succeeds "holdfast apply cluster --package holdfast-$NEW.deb"
expect_settled 3 "$NEW"

succeeds 'echo HOLDFAST_BASE_PATH=/locks | tee -a cluster/*/env; holdfast apply cluster'
printed '3 of 3 voters reachable'
stop_canary
succeeds 'printf "export HOLDFAST_TLS_%s=$PWD/cluster/n1/node.%s\n" CERT crt KEY key >>cluster/admin.env'
succeeds 'echo HOLDFAST_TLS_CLIENT_CA=/etc/holdfast/ca.crt | tee -a cluster/*/env; holdfast apply cluster'
printed '3 of 3 voters reachable'

# A setting that was changed on a node, without a restart, does not hold back the tokens.
as_root n2 'cp -p /etc/holdfast/{ca,copy}.crt; sed -i s,TLS_CA=/etc/holdfast/ca,TLS_CA=/etc/holdfast/copy, /etc/holdfast/env'
succeeds 'holdfast token jobs --scope read --file cluster/tokens >jobs.token; holdfast apply cluster'
printed '^restart n2: env'

# A service with a wrapper.
as_root n2 'mkdir /run/systemd/system/holdfastd.service.d
    printf "[Service]\nExecStart=\nExecStart=/usr/bin/env holdfastd --config /etc/holdfast/env\n" >/run/systemd/system/holdfastd.service.d/wrapper.conf
    systemctl daemon-reload'
succeeds 'echo HOLDFAST_UI=off >>cluster/n2/env; holdfast apply cluster'

# The admin's own token.
succeeds 'holdfast token admin --revoke --file cluster/tokens
    holdfast token admin --scope operate --file cluster/tokens >cluster/admin.token; holdfast apply cluster'
printed '3 of 3 voters reachable'
