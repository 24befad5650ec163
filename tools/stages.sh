#!/usr/bin/env bash
# Runs targets of the Makefile as stages: BESIDE=sanity tools/stages.sh lint pytest 'molecule releases'
# The arguments run one after the other, and the stages of one argument at the same time. The stages in BESIDE run
# meanwhile, at the lowest priority, on the processor time that the others leave. Only one stage shows its output at once.
# No further stage starts after a failure, unless KEEP_GOING is set. Ends with a table of results and times.
# Exit status 1 unless all stages passed.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit

read -ra beside <<<"${BESIDE:-}"
read -ra stages <<<"$*"
results=$(mktemp -d) begun=$SECONDS

clean_up() {
    local job
    for job in $(jobs -pr); do kill -INT -- "-$job"; done # SIGINT, so that pytest removes its hosts
    rm -rf "$results"
}
trap clean_up EXIT

# run STAGE [COMMAND...]: make the stage, through COMMAND if there is one, and leave its verdict in $results/STAGE
run() {
    local stage=$1 start=$SECONDS verdict=passed
    shift
    [[ ! -e $results/failed || -n ${KEEP_GOING:-} ]] || return 0
    printf '\n=== %s\n' "$stage"
    "$@" make --no-print-directory "$stage" </dev/null || { verdict=FAILED && : >"$results/failed"; }
    printf '=== %s: %s in %d s\n' "$stage" "$verdict" $((SECONDS - start))
    printf '%s %5d s\n' "$verdict" $((SECONDS - start)) >"$results/$stage"
}

# run_together STAGE...: make the stages at the same time
run_together() {
    local stage others=()
    set -m # each in a process group of its own, so that all of it can be ended
    for stage in "${@:2}"; do
        run "$stage" >"$results/$stage.output" 2>&1 &
        others+=($!)
    done
    set +m
    run "$1"
    [[ ${#others[@]} = 0 ]] || wait "${others[@]}"
    for stage in "${@:2}"; do cat "$results/$stage.output"; done
}

set -m
for stage in "${beside[@]}"; do run "$stage" nice -n 19; done >"$results/output" 2>&1 &
set +m

for argument in "$@"; do
    read -ra together <<<"$argument"
    run_together "${together[@]}"
done
[[ ${#beside[@]} = 0 ]] || printf '\n=== the stages that ran beside the others: %s\n' "${beside[*]}"
wait
cat "$results/output"

passed=0 failed=0 skipped=0
printf '\n=== summary, %d s in all\n' $((SECONDS - begun))
for stage in "${stages[@]}" "${beside[@]}"; do
    result=$(cat "$results/$stage" 2>/dev/null)
    printf '%-18s %s\n' "$stage" "${result:-skipped}"
    case $result in
        passed*) passed=$((passed + 1)) ;;
        FAILED*) failed=$((failed + 1)) ;;
        *) skipped=$((skipped + 1)) ;;
    esac
done
printf 'stages: %d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
((failed + skipped == 0))
