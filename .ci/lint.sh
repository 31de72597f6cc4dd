#!/usr/bin/env bash
# Checks the scripts in this clone, including those that are not committed yet.
#
#   .ci/lint.sh ruff          all Python
#   .ci/lint.sh mypy          Python outside folders named tests, except the files in .ci/exempt.txt
#   .ci/lint.sh shellcheck    shell scripts, except the files in .ci/exempt.txt
set -euo pipefail
cd "$(dirname "$0")/.."

# Prints the files whose extension matches $1, and those whose first line names an interpreter that matches $2.
scripts() {
    local tracked file
    tracked=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard) || return
    {
        grep -E "\.($1)\$" <<<"$tracked" || true
        { git grep --untracked -Inz -E "^#!.*[/ ]($2)( |\$)" || true; } | tr '\0' '\t' | awk -F '\t' '$2 == 1 { print $1 }'
    } | sort -u | while IFS= read -r file; do
        [ ! -f "$file" ] || echo "$file"
    done
}

python_files() { scripts 'py|pyi' 'python[0-9.]*'; }

# Copies the lines of standard input that do not match the arguments of grep.
without() { grep -v "$@" || true; }

tool=${1:-} program=target/peers/bin/${1:-} set=linters
case $tool in
    ruff) found=$(python_files) ;;
    mypy) found=$(python_files | without -E '(^|/)tests/' | without -xFf .ci/exempt.txt) ;;
    shellcheck)
        found=$(scripts 'sh|bash' 'sh|bash|dash' | without -xFf .ci/exempt.txt)
        program=target/peers/shellcheck/bin/shellcheck set=shellcheck
        ;;
    *) echo ".ci/lint.sh: name one of ruff, mypy and shellcheck" >&2 && exit 2 ;;
esac
[ -n "$found" ] || { echo "$tool: no files to check" && exit; }
[ -x "$program" ] || { echo "SKIPPED: $tool is missing; run tests/peers/install.sh $set" && exit; }
mapfile -t files <<<"$found"
echo "$tool: files to check: ${#files[@]}"

case $tool in
    ruff) "$program" check --quiet --no-cache -- "${files[@]}" ;;
    shellcheck) "$program" --external-sources -- "${files[@]}" ;;
    mypy)
        # Each file has its own run, because scripts in different folders may share a name. Imported files may be exempt.
        status=0
        for file in "${files[@]}"; do
            "$program" --strict --follow-imports silent --no-error-summary --cache-dir target/mypy -- "$file" || status=1
        done
        exit $status
        ;;
esac
