#!/usr/bin/env bash
# Lints Python, JavaScript, Java and shell files, tests included. Files that predate the linters are exempt.
set -euo pipefail
cd "$(dirname "$0")/.."

baseline=95ec05d
exempt=$(git ls-tree -r --name-only "$baseline")
java_baseline=df294f4f
exempt+=$'\n'$(git ls-tree -r --name-only "$java_baseline" | grep '\.java$')

# runtime_with LINTER RUNTIME prints the directory of the pinned runtime that has the linter, and fails if it is not installed.
runtime_with() {
    tools/runtimes.sh list | sed -n "s/^$2 //p" | grep . && return
    echo "lint: $1 is missing, so its files are not checked: tools/setup.sh installs it with micromamba, as part of $2" >&2
    return 1
}

# Like a skipped test, a missing linter fails in CI.
may_skip() { [[ -z ${NO_SKIP:-} ]]; }

# lint_python FILE... runs the ruff of tools/runtimes/tools.txt.
lint_python() {
    local runtime
    runtime=$(runtime_with ruff python) || { may_skip; return; }
    "$runtime/bin/ruff" check --quiet --no-cache --config ruff.toml "$@"
}

# lint_javascript FILE... runs the ESLint of tools/runtimes/package.json on the Node.js that it is installed with.
lint_javascript() {
    local runtime modules
    runtime=$(runtime_with ESLint node) || { may_skip; return; }
    modules=$runtime/tools/node_modules
    NODE_PATH=$modules "$runtime/bin/node" "$modules/.bin/eslint" --max-warnings 0 "$@"
}

# lint_java FILE... runs Checkstyle on the files, and Error Prone with NullAway on the main sources of clients/java.
# It works on a copy, because Maven does not compile classes again that are up to date.
lint_java() (
    copy=$(mktemp -d)
    trap 'rm -rf "$copy"' EXIT
    tar -c --exclude=target clients/java | tar -x -C "$copy" || exit
    mkdir "$copy/checked"
    tar -c "$@" | tar -x -C "$copy/checked" || exit
    export MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}"
    cd "$copy/clients/java" || exit
    maven=(mvn -B -Plint -Dorg.slf4j.simpleLogger.defaultLogLevel=warn) failed=0 # -q would hide the findings
    "${maven[@]}" --non-recursive checkstyle:check -Dcheckstyle.root="$copy/checked" || failed=1
    "${maven[@]}" compile || failed=1
    exit "$failed"
)

python=() javascript=() java=() shell=()
while IFS= read -r file; do
    [[ -f $file ]] || continue
    case $file in
    clients/js/index.cjs | clients/js/testing.cjs) ;; # generated
    *.py) python+=("$file") ;;
    *.js | *.mjs | *.cjs) javascript+=("$file") ;;
    *.java) java+=("$file") ;;
    *.sh) shell+=("$file") ;;
    *) if head -n1 "$file" | grep -aqE '^#!.*\b(ba)?sh\b'; then shell+=("$file"); fi ;;
    esac
done < <(git ls-files --cached --others --exclude-standard | grep -vxF "$exempt")

status=0
if ((${#python[@]})); then lint_python "${python[@]}" || status=1; fi
if ((${#shell[@]})); then shellcheck --external-sources "${shell[@]}" || status=1; fi
if ((${#javascript[@]})); then lint_javascript "${javascript[@]}" || status=1; fi
if ((${#java[@]})); then lint_java "${java[@]}" || status=1; fi
echo "lint: ${#python[@]} Python, ${#javascript[@]} JavaScript, ${#java[@]} Java and ${#shell[@]} shell files"
exit "$status"
