# shellcheck shell=bash disable=SC2034
# Runs the steps of .ci/run, and prints the summary. A step reports a check that it cannot run with a line that contains
# "SKIPPED: ". Such a check never counts as passed.

long='' from='' to=''
while [ $# -gt 0 ]; do
    case $1 in
        --long) long=yes ;;
        --from) from=${2:?"--from needs the name of a step"} && shift ;;
        --to) to=${2:?"--to needs the name of a step"} && shift ;;
        *) echo ".ci/run: unknown argument $1; use --long, --from STEP or --to STEP" >&2 && exit 2 ;;
    esac
    shift
done

# With CI set, a skip is a failure unless it matches this pattern: the limits of a machine that no installation can remove.
allowed_skips='they need --long|Docker daemon|docker compose|/dev/kmsg|requires root|allows no namespaces|strace is not permitted'
max_parallel=3
results=$(mktemp -d)
touch "$results"/{start,steps,skips,failures,background}
waiting_for=$from finished='' started=0
trap 'wait; rm -rf "$results"' EXIT

# Succeeds if step $1 lies between --from and --to. The build always runs if a later step does.
is_selected() {
    [ "$waiting_for" != "$1" ] || waiting_for=''
    if [ -n "$finished" ] || { [ -n "$waiting_for" ] && [ "$1" != build ]; }; then
        printf 'skipped\t0\t%s\n' "$1" >>"$results/steps"
        echo "$1: outside --from and --to" >>"$results/skips"
        return 1
    fi
    [ "$to" != "$1" ] || finished=yes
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
    local reports=(target/nextest/{waiting,computing}/junit.xml)
    [ "${reports[0]}" -nt "$results/start" ] || return 0
    printf '\nSlowest tests (seconds, including the time that low-priority tests wait for the CPU)\n'
    sed -n 's/.*<testcase name="\([^"]*\)" classname="\([^"]*\)".* time="\([0-9]*\).*/\3 \2 \1/p' "${reports[@]}" |
        sort -rn | sed -n 1,20p | xargs printf '%6s  %s %s\n'
}

finish() {
    wait
    print_slowest_tests
    cut -c1-300 "$results/failures"
    printf '\nSteps (seconds)\n'
    awk -F '\t' '{ printf "%6s  %-8s %s\n", $2, $1, $3 }' "$results/steps"
    printf '%6s  in total\n\n' $SECONDS
    sed 's/^/skipped: /' "$results/skips"
    sed -n 's/^FAILED\t[0-9]*\t/failed: /p' "$results/steps"
    local failed
    failed=$(grep -c ^FAILED "$results/steps")
    echo "steps: $(grep -c ^passed "$results/steps") passed, $failed failed, $(grep -c ^skipped "$results/steps") skipped"
    [ "$failed" -eq 0 ] || exit 1
    if [ -n "$waiting_for" ] || [[ -n $to && -z $finished ]]; then
        echo ".ci/run: no step is named \"${waiting_for:-$to}\"; the table above lists the names" >&2
        exit 2
    fi
    exit 0
}
