# shellcheck shell=sh
# The side of holdfast apply that runs on a node, as root. It defines functions for the requests that follow on standard input.
# Every value in a request is in base64, so that none can become shell syntax.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umask 022
# A request that has begun is completed, also if the connection ends.
trap '' HUP PIPE
etc=/etc/holdfast
# Not in /run or /tmp, which may forbid the package's program to run.
work=$(mktemp -d /var/lib/holdfast-apply.XXXXXX) || exit
trap 'rm -rf "$work"' EXIT
mkdir "$work/in"

decode() { printf %s "$1" | base64 -d; }
encode() { base64 -w 0; }
is() { if "$@" >/dev/null 2>&1; then echo true; else echo false; fi; }
service_property() { systemctl show --value --property "$1" holdfastd; }

# put NAME CONTENT appends to a file for the next action.
put() { decode "$2" >>"$work/in/$(decode "$1")" || put_error="cannot write to $work"; }

# run ACTION ARGUMENT... replies with one line: a marker, the exit code, the output and the errors.
run() {
    for argument; do
        shift
        set -- "$@" "$(decode "$argument")"
    done
    flock 9
    if ! cd "$work"; then
        echo holdfast-apply superseded
        exit
    fi
    (
        set -e
        [ -z "${put_error:-}" ] || { echo "$put_error" >&2; false; }
        "$@"
    ) </dev/null >out 2>err
    code=$?
    rm -rf in
    mkdir in
    echo "holdfast-apply $code :$(encode <out) :$(encode <err)"
} 9>/run/holdfast-apply.lock

# claim ends every earlier run's access, so that two runs never stop two nodes at once.
claim() {
    for other in /var/lib/holdfast-apply.*; do [ "$other" = "$work" ] || rm -rf "$other"; done
}

# unpack_package extracts the package without installing it, so that its program can check the settings.
unpack_package() {
    mv in/package.* .
    if [ -e package.deb ]; then
        dpkg-deb --extract package.deb package
    else
        rpm --install --root "$work/package" --nodeps --noscripts package.rpm
    fi
    package/usr/bin/holdfastd --version
}

is_package_installed() { cmp -s package/usr/bin/holdfastd "$(command -v holdfastd)"; }

# highest_version PROGRAM prints the cluster version that it supports, or 0 if it does not exist.
highest_version() {
    version=$(env -i PATH="$PATH" "$1" --check-config 2>/dev/null | sed -n 's/^HOLDFAST_MAX_CLUSTER_VERSION *\([0-9]*\) .*/\1/p')
    echo "${version:-0}"
}

# mark_pending ACTION records that the running process needs it. The next process has another invocation ID.
mark_pending() { service_property InvocationID >"/run/holdfast-apply.$1"; }
is_pending() { is_running && [ "$(cat "/run/holdfast-apply.$1" 2>/dev/null)" = "$(service_property InvocationID)" ]; }
is_running() { systemctl is-active --quiet holdfastd; }
needs_restart() { is_pending restart || readlink "/proc/$(service_property MainPID)/exe" | grep -q ' (deleted)$'; }

# has_data NAME DIR reports whether NAME is in DIR, or in the data directory of the machine's own settings.
has_data() {
    configured=$(sed -n 's/^HOLDFAST_DATA_DIR=//p' "$etc/env" | tr -d "\"'\r" | tail -n 1)
    [ -e "$2/$1" ] || [ -e "${configured:-/var/lib/holdfast}/$1" ]
}

# report DATA_DIR prints the machine's state as JSON.
report() {
    service_property LoadState >/dev/null # fails without systemd
    packaged=0
    is_package_installed || packaged=$(highest_version package/usr/bin/holdfastd)
    printf '{"Files": ['
    comma=
    for file in "$etc"/*; do
        [ -f "$file" ] || continue
        printf '%s{"Name": "%s", "Content": "%s"}' "$comma" "$(printf %s "${file##*/}" | encode)" "$(head -c 4M "$file" | encode)"
        comma=,
    done
    echo "], \"HasLog\": $(is has_data raft-member "$1"), \"HasJournal\": $(is has_data journal "$1"),
        \"Running\": $(is is_running), \"Enabled\": $(is systemctl is-enabled holdfastd),
        \"NeedsReload\": $(is is_pending reload), \"NeedsRestart\": $(is needs_restart),
        \"Installed\": $(highest_version holdfastd), \"Packaged\": $packaged}"
}

# is_valid PROGRAM ENV checks those settings together with the staged files.
is_valid() {
    sed "s|$etc/|$work/staged/|g" "$2" >staged/env &&
        "$1" check-env --config "$2" && env -i STATE_DIRECTORY=/var/lib/holdfast "$1" --config staged/env --check-config
} >/dev/null 2>problems

# validate ACTION checks the files that were put, with the program that will read them.
validate() {
    rm -rf staged
    mkdir staged
    [ ! -d "$etc" ] || cp -RL "$etc/." staged
    cp -R in/. staged
    program=$(command -v holdfastd || true)
    # A mistake in the new settings must not hold back a revocation.
    if [ "$1" = reload ] && is_valid "$program" "$etc/env"; then return; fi
    [ ! -e package ] || program=$work/package/usr/bin/holdfastd
    is_valid "$program" in/env || { sed -E "s#($work/)?(staged|in)/##g" problems >&2; false; }
}

install_package() {
    mark_pending restart
    if [ -e package.deb ]; then
        dpkg --install --force-confold package.deb
    else
        rpm --upgrade --oldpackage --replacepkgs package.rpm
    fi
    is_package_installed || { echo "$(command -v holdfastd) hides the program of the package" >&2; false; }
}

# copy_files DIR NAME... replaces files in /etc/holdfast, each atomically.
copy_files() {
    from=$1
    shift
    [ -d "$etc" ] || install -d -m 750 -g holdfast "$etc"
    for name; do
        if [ -e "$from/$name" ]; then
            install -m 640 -g holdfast "$from/$name" "$etc/.new" && sync "$etc/.new" && mv "$etc/.new" "$etc/$name" || return
        fi
    done
    sync "$etc"
}

# restore ACTION puts back the files that were replaced since it has been pending.
restore() {
    for file in "/run/holdfast-apply.$1.backup"/*; do [ ! -e "$file" ] || copy_files "${file%/*}" "${file##*/}" || return; done
}

clear_pending() { rm -rf "/run/holdfast-apply.$1" "/run/holdfast-apply.$1.backup"; }

# install_files ACTION WITH_PACKAGE NAME... installs those of the files that were put. ACTION must follow.
# It prints a warning, if there is one.
install_files() {
    action=$1 with_package=$2
    shift 2
    validate "$action"
    is_pending "$action" || clear_pending "$action"
    [ "$with_package" = false ] || install_package >/dev/null
    # It has the files that the running process has read, also after an interrupted run.
    backup=/run/holdfast-apply.$action.backup
    install -d -m 700 "$backup"
    for name; do [ ! -e "$etc/$name" ] || [ -e "$backup/$name" ] || cp "$etc/$name" "$backup"; done
    was_pending=$(is is_pending "$action")
    mark_pending "$action"
    copy_files in revision "$@"
    # New settings follow with a restart, and the service is checked then.
    cmp -s in/env "$etc/env" || return 0
    verdict=0
    holdfastd check-service >/dev/null 2>problems || verdict=$?
    # With 1 it cannot check, as behind a wrapper script. The files are valid, and come back if the node refuses them.
    if [ "$verdict" -le 1 ]; then
        [ "$verdict" = 0 ] || cat problems
        return
    fi
    cat problems >&2
    restore "$action"
    "$was_pending" || clear_pending "$action"
    return 1
}

# A process that is older than its program or its settings reloads too, but cannot confirm that. Its restart follows.
reload() {
    if is_running && ! systemctl reload holdfastd; then
        # With 3, the node reports that its settings have changed since it started.
        if service_property ExecReload | grep -q 'status=3\b'; then mark_pending restart; fi
        if ! needs_restart; then
            show_log
            restore reload
            systemctl reload holdfastd
            return 1
        fi
        echo "the reload is not confirmed until the node has restarted"
    fi
    clear_pending reload
}

# restart also starts. If that fails, a node that was running starts again with its previous files.
restart() {
    was_running=$(is is_running)
    systemctl enable --quiet holdfastd
    if systemctl restart holdfastd; then
        clear_pending restart
        return
    fi
    show_log
    if "$was_running" && restore restart && systemctl restart holdfastd; then
        echo "The node is running with its previous files." >&2
    else
        echo "The node is down. If a new package is the cause, apply the previous one." >&2
    fi
    return 1
}

show_log() { journalctl --unit holdfastd --lines 10 --output cat --quiet >&2 || true; }

stop() {
    copy_files in revision
    systemctl disable --quiet --now holdfastd
}

# cli ARGUMENT... runs holdfast with the auth token that was put.
cli() { env -i PATH="$PATH" holdfast "$@" --auth-token-file in/admin.token; }
