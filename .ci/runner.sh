# shellcheck shell=bash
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
allowed_skips='they need --long|Docker|docker compose|/dev/kmsg|requires root|allows no namespaces|strace is not permitted'
max_parallel=3
results=$(mktemp -d)
touch "$results/steps" "$results/skips"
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

# Runs a command, and records and prints its result: passed, skipped (in whole or in part), or FAILED.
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
}

step() {
    if is_selected "$1"; then run_step "$@"; fi
}

# Starts a step in the background. Its output is printed when it ends.
parallel_step() {
    is_selected "$1" || return 0
    while [ "$(jobs -pr | wc -l)" -ge $max_parallel ]; do wait -n; done
    {
        run_step "$@" >"$results/$started.out"
        flock "$results/output.lock" cat "$results/$started.out"
    } &
}

wait_for_steps() { wait; }

# Ends the run if step $1 has failed.
stop_if_failed() {
    if grep -qP "^FAILED\t\d+\t$1\$" "$results/steps"; then finish; fi
}

print_slowest_tests() {
    local report=target/nextest/default/junit.xml
    [ "$report" -nt "$results/start" ] || return 0
    printf '\nSlowest tests (seconds)\n'
    sed -n 's/.*<testcase name="\([^"]*\)" classname="\([^"]*\)".* time="\([0-9]*\).*/\3 \2 \1/p' "$report" |
        sort -rn | sed -n 1,20p | xargs printf '%6s  %s %s\n'
}
touch "$results/start"

finish() {
    wait
    print_slowest_tests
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
