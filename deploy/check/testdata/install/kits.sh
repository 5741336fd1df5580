#!/usr/bin/env bash
# kits.sh LANGUAGE: in an empty directory, one documented step installs the release's files for Linux, and the README's test passes.
# REPO is a repository in which a release was built. It runs in its own mount namespace.
set -euxo pipefail
release=${REPO:?}/bin/release
# shellcheck source=deploy/check/testdata/install/readme.sh
source "$(dirname "$0")/readme.sh"

# documented PROGRAM runs the first command of install.md that begins with it, for this machine's architecture.
documented() {
    local command
    command=$(grep -oP -m1 "\`\K$1 [^\`]+" "$REPO/docs/running/install.md")
    command=${command/x86_64/$(uname -m)}
    eval "${command/x64/$(node -p process.arch)}"
}

# has_notices DIR
has_notices() { grep -r --include=THIRD-PARTY-NOTICES github.com/go-chi/chi "$1"; }

kit_python() {
    export PIP_NO_INDEX=1
    python_project
    cp "$release"/*.whl .
    documented 'pip install(?= ./holdfast-)'
    python_test
    has_notices venv
    [[ $(head -c4 venv/bin/holdfast) == $'\x7fELF' ]]
    pip uninstall -y holdfastd
    fails_with 'holdfastd-VERSION-py3-none-PLATFORM.whl' python_test
    pip install --target site ./holdfastd-*linux*"$(uname -m)".whl
    PYTHONPATH=site python_test
}

kit_javascript() {
    export npm_config_offline=true npm_config_audit=false npm_config_cache=$PWD/cache npm_config_ignore_scripts=true
    local server oldest
    server=holdfastd-linux-$(node -p process.arch)
    javascript_project
    cp "$release"/*.tgz .
    documented 'npm install'
    javascript_test
    has_notices node_modules
    [[ $(head -c4 node_modules/.bin/holdfast) == $'\x7fELF' ]]
    npm uninstall "$server"
    fails_with "$server-VERSION.tgz" javascript_test

    oldest=$("$REPO/tools/runtimes.sh" list | sed -n 's/^node-oldest //p')
    PATH=${oldest:?}/bin:$PATH # with npm 10
    documented 'npm install --save-optional'
    npm ci
    javascript_test
    npm rebuild
    node_modules/.bin/holdfast version
}

kit_java() {
    cp "$release"/holdfast-maven_* .
    documented 'tar -xzf(?= holdfast-maven)'
    block java Install | java_project
    mkdir noexec
    mount -t tmpfs -o noexec tmpfs noexec
    java_test -DargLine=-Djava.io.tmpdir="$PWD/noexec"
    [[ -z $(find . -name '.holdfast*') ]]
    [[ $(find m2 -name "holdfast-${VERSION#v}.jar" | wc -l) == 1 ]]
    jar xf "$(find m2 -name 'holdfast-server-*.jar')"
    has_notices META-INF
}

"kit_$1"
