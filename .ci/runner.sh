# shellcheck shell=bash disable=SC2034,SC2154
# Selects and runs the steps of .ci/run, and prints the summary. A step reports a check that it cannot run with a line that
# contains "SKIPPED: ". Such a check never counts as passed.

usage_error() {
    echo ".ci/run: $1" >&2
    exit 2
}

tier=default names=() from='' to='' list='' afresh=''
while [ $# -gt 0 ]; do
    case $1 in
        --full | --long | --bench)
            [ $tier = default ] || usage_error "use only one of --full, --long and --bench"
            tier=${1#--}
            ;;
        --from | --to)
            [ -n "${2:-}" ] || usage_error "$1 needs the name of a step"
            printf -v "${1#--}" %s "$2" && shift
            ;;
        --list) list=yes ;;
        --afresh) afresh=yes ;;
        --help) sed -n '2,/^[^#]/s/^# \?//p' .ci/run && exit ;;
        -*) usage_error "unknown option $1; see --help" ;;
        *) names+=("$1") ;;
    esac
    shift
done
[[ -z $afresh || $tier = long ]] || usage_error "--afresh needs --long, because no other tier resumes"
[[ ${#names[@]} -eq 0 || -z $from$to ]] || usage_error "name either steps, or a range with --from and --to"

# With CI set, a skip is a failure unless it matches this pattern: the limits of a machine that no installation can remove.
allowed_skips='Docker daemon|docker compose|/dev/kmsg|requires root|allows no namespaces|strace is not permitted'
# These steps also run if only a later step is selected.
prerequisites='^(third-party programs|build)$'
max_parallel=3
results=$(mktemp -d)
touch "$results"/{start,steps,skips,failures,background,resumed}
trap 'wait; rm -rf "$results"' EXIT
# The selected steps that have not started yet.
declare -A pending=()
listing='' started=0

# Each step of --long that has passed has a file here, which contains the commit. Recording a release starts a new folder.
passed_steps=$cache/long/$(cat tests/released/*/commit.txt | digest)
tested_commit=$(git rev-parse --short=8 HEAD)
[ -z "$(git status --porcelain)" ] || tested_commit+=' with uncommitted changes'

# Succeeds if a pass of step $1 is recorded, so that the next run can resume after it.
is_resumable() { [[ $tier = long && ! $1 =~ $prerequisites ]]; }

# Prints the names of the tier's steps, in order.
step_names() (
    listing=yes
    "${tier}_steps"
)

# Prints the names of the steps that the command line selects.
selected_names() {
    local all name inside=${from:+no}
    mapfile -t all < <(step_names)
    for name in "${names[@]}" ${from:+"$from"} ${to:+"$to"}; do
        grep -qxFe "$name" < <(printf '%s\n' "${all[@]}") ||
            usage_error "the $tier tier has no step named \"$name\"; --list prints the names"
    done
    if [ ${#names[@]} -gt 0 ]; then printf '%s\n' "${names[@]}" && return; fi
    for name in "${all[@]}"; do
        [ "$name" != "$from" ] || inside=''
        [ -n "$inside" ] || echo "$name"
        [ "$name" != "$to" ] || break
    done
    [ -z "$inside" ] || usage_error "\"$to\" comes before \"$from\""
}

# Adds step $1 to the pending steps, unless it has passed in an earlier run. A named step always runs.
select_step() {
    if is_resumable "$1"; then
        [[ -z $afresh && ${#names[@]} -eq 0 ]] || rm -f "$passed_steps/$1"
        if [ -f "$passed_steps/$1" ]; then
            printf '%s\t%s\n' "$(cat "$passed_steps/$1")" "$1" >>"$results/resumed"
            return
        fi
    elif [[ $tier = long && ${#names[@]} -eq 0 && $1 != "$to" ]]; then
        # A prerequisite is not needed if every other step has passed.
        return
    fi
    pending[$1]=yes
}

# Succeeds if step $1 must start now.
is_selected() {
    [ -z "$listing" ] || { echo "$1" && return 1; }
    [[ -n ${pending[$1]:-} || ($1 =~ $prerequisites && ${#pending[@]} -gt 0) ]] || return 1
    unset 'pending[$1]'
    started=$((started + 1))
}

# Runs a command, and records and prints its result: passed, skipped (wholly or in part), or FAILED.
run_step() {
    local name=$1 begun=$SECONDS result=passed output=$results/$started.log skips
    shift
    printf '\n== %s\n' "$name"
    "$@" </dev/null 2>&1 | tee "$output" || result=FAILED
    skips=$(sed -n 's/.*SKIPPED: //p' "$output")
    if [ -n "$skips" ]; then
        while IFS= read -r line; do echo "$name: $line"; done <<<"$skips" >>"$results/skips"
        [ $result = FAILED ] || result=skipped
        if [ -n "${CI:-}" ] && grep -vE "$allowed_skips" <<<"$skips" | sed 's/^/CI does not allow this skip: /' | grep .; then
            result=FAILED
        fi
    fi
    printf -- '-- %s: %s after %s s\n' "$name" $result $((SECONDS - begun))
    printf '%s\t%s\t%s\n' $result $((SECONDS - begun)) "$name" >>"$results/steps"
    [ $result != FAILED ] || { printf '\nEnd of the output of "%s"\n' "$name" && tail -n 25 "$output"; } >>"$results/failures"
    if [ $result = passed ] && is_resumable "$name"; then
        mkdir -p "$passed_steps" && echo "$tested_commit" >"$passed_steps/$name"
    fi
}

step() {
    if is_selected "$1"; then run_step "$@"; fi
}

# Runs a step and prints its output only when it ends, so that the output of concurrent steps is not mixed.
run_buffered() {
    run_step "$@" >"$results/$started.out"
    flock "$results/output.lock" cat "$results/$started.out"
}

# Waits until at most $1 parallel steps are running.
wait_for_steps() {
    while [ "$(jobs -pr | grep -cvxFf "$results/background")" -gt "${1:-0}" ]; do sleep 0.2; done
}

# Starts a step when fewer than $max_parallel parallel steps are running.
parallel_step() {
    is_selected "$1" || return 0
    wait_for_steps $((max_parallel - 1))
    run_buffered "$@" &
}

# Starts a step at the lowest priority, to use the CPU while other steps wait. `wait_for_steps` ignores it.
background_step() {
    is_selected "$1" || return 0
    { renice -n 19 -p "$BASHPID" >/dev/null; run_buffered "$@"; } &
    echo $! >>"$results/background"
}

# Ends the run if step $1 has failed.
stop_if_failed() {
    if grep -qP "^FAILED\t\d+\t$1\$" "$results/steps"; then finish; fi
}

print_slowest_tests() {
    local report reports=()
    for report in target/nextest/*/junit.xml; do
        [ ! "$report" -nt "$results/start" ] || reports+=("$report")
    done
    [ ${#reports[@]} -gt 0 ] || return 0
    printf '\nSlowest tests (seconds, including the time that low-priority tests wait for the CPU)\n'
    sed -n 's/.*<testcase name="\([^"]*\)" classname="\([^"]*\)".* time="\([0-9]*\).*/\3 \2 \1/p' "${reports[@]}" |
        sort -rn | sed -n 1,20p | xargs printf '%6s  %s %s\n'
}

# Lists the steps that did not run again, and the folders that have changed since they passed.
print_resumed_steps() {
    local commit changed
    [ -s "$results/resumed" ] || return 0
    printf '\nNot run, because they passed earlier. Name a step to run it again, or use --afresh.\n'
    awk -F '\t' '{ printf "  %s: passed at %s\n", $2, $1 }' "$results/resumed"
    grep -o '^[0-9a-f]*' "$results/resumed" | sort -u | while read -r commit; do
        changed=$(git diff --name-only "$commit" -- 2>/dev/null | cut -d/ -f1,2 | sed 's,^docs/.*,docs,' | sort -u | paste -sd ' ') ||
            changed='unknown, because this clone does not have that commit'
        echo "Changed since $commit: ${changed:-nothing}"
    done
}

finish() {
    local failed earlier=''
    wait
    print_slowest_tests
    cut -c1-300 "$results/failures"
    print_resumed_steps
    printf '\nSteps (seconds)\n'
    awk -F '\t' '{ printf "%6s  %-8s %s\n", $2, $1, $3 }' "$results/steps"
    printf '%6s  in total\n\n' $SECONDS
    sed 's/^/skipped: /' "$results/skips"
    sed -n 's/^FAILED\t[0-9]*\t/failed: /p' "$results/steps"
    failed=$(grep -c ^FAILED "$results/steps")
    [ ! -s "$results/resumed" ] || earlier=", $(wc -l <"$results/resumed") passed earlier"
    echo "steps: $(grep -c ^passed "$results/steps") passed, $failed failed, $(grep -c ^skipped "$results/steps") skipped$earlier"
    [ "$failed" -gt 0 ] || exit 0
    [ $tier = bench ] || exit 1
    echo "The exit code is 0, because measurements never fail a run."
    exit 0
}

# Lists or runs the selected steps of the function TIER_steps.
run_tier() {
    local selected name
    selected=$(selected_names) || exit
    while IFS= read -r name; do
        if [ -z "$list" ]; then
            select_step "$name"
        elif is_resumable "$name" && [ -f "$passed_steps/$name" ]; then
            printf '%s\tpassed at %s\n' "$name" "$(cat "$passed_steps/$name")"
        else
            echo "$name"
        fi
    done <<<"$selected"
    [ -z "$list" ] || exit 0
    "${tier}_steps"
    finish
}
