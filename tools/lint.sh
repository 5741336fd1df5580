#!/usr/bin/env bash
# Lints Python, JavaScript and shell files, tests included. Files that predate the linters are exempt.
set -euo pipefail
cd "$(dirname "$0")/.."

baseline=95ec05d
exempt=$(git ls-tree -r --name-only "$baseline")

python=() javascript=() shell=()
while IFS= read -r file; do
    [[ -f $file ]] || continue
    case $file in
    clients/js/index.cjs) ;; # generated
    *.py) python+=("$file") ;;
    *.js | *.mjs | *.cjs) javascript+=("$file") ;;
    *.sh) shell+=("$file") ;;
    *) if head -n1 "$file" | grep -aqE '^#!.*\b(ba)?sh\b'; then shell+=("$file"); fi ;;
    esac
done < <(git ls-files --cached --others --exclude-standard | grep -vxF "$exempt")

status=0
if ((${#python[@]})); then flake8 "${python[@]}" || status=1; fi
if ((${#shell[@]})); then shellcheck --external-sources "${shell[@]}" || status=1; fi
if ((${#javascript[@]})); then
    # NODE_PATH lets Debian's eslint find its modules under a Node.js that is not Debian's.
    NODE_PATH=/usr/share/nodejs eslint --format unix --max-warnings 0 "${javascript[@]}" || status=1
fi
echo "lint: ${#python[@]} Python, ${#javascript[@]} JavaScript and ${#shell[@]} shell files"
exit "$status"
