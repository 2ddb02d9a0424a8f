# Runs the steps of testnet/test side by side, and reports their results.
# A step's output goes to $logs/STEP.log, and its outcome and duration to $logs/STEP.result.
# shellcheck shell=bash disable=SC2154

duration() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

file_of() { echo "$logs/${1//\//-}.$2"; } # STEP EXTENSION

record() { printf '%-8s %6s  %s\n' "$2" "$3" "$1" | tee "$(file_of "$1" result)"; } # STEP OUTCOME DURATION

outcome_of() { cut -d ' ' -f 1 "$(file_of "$1" result)"; } # STEP

# Succeeds if a step or its group is in a list.
is_among() { [[ " ${*:2} " == *" $1 "* || " ${*:2} " == *" ${1%%:*} "* ]]; } # STEP NAME...

# Runs a step in a subshell. Testing the subshell's status directly would disable `set -e` in it.
run_step() { # STEP
    local start=$SECONDS statuses outcome=FAILED part=()
    [[ $1 != *:* ]] || part=("${1#*:}")
    set +e
    # Only the outer shell holds the pipe, so the pipe closes when the step ends, whatever the step leaves running.
    {
        echo $BASHPID
        (
            set -e
            trap 'jobs -p | xargs -r kill 2>/dev/null || true' EXIT
            if is_among "$1" "${computing_steps[@]}"; then renice -n 19 -p $BASHPID >/dev/null; fi
            TESTNET_STEP_LOG=$(file_of "$1" log)
            export TESTNET_STEP_LOG
            "step_${1%%:*}" "${part[@]}"
        ) >"$(file_of "$1" log)" 2>&1 </dev/null
        exit
    } 2>/dev/null | enforce_deadline "$1"
    statuses=${PIPESTATUS[*]}
    set -e
    case $statuses in
        "0 0") outcome=ok ;;
        "77 0") outcome=skipped ;;
    esac
    if $resumes && [ $outcome = ok ]; then save_pass "$1"; fi
    # A later run must not reuse an earlier pass of a step that has since failed.
    if $resumes && [ $outcome != ok ]; then rm -f "$(pass_file "$1")"; fi
    record "$1" $outcome "$(duration $((SECONDS - start)))"
}

# Runs each queued step that is among the names, in their order, unless another lane has taken it.
run_lane() { # NAME...
    local name step
    for name in "$@"; do
        for step in "${queue[@]}"; do
            if ! is_among "$step" "$name" || is_among "$step" "${deferred[@]}"; then continue; fi
            # A part that only computes would hold up the rest of its group.
            if is_among "$step" "${computing_steps[@]}" && ! is_among "$name" "${computing_steps[@]}"; then continue; fi
            if mkdir "$(file_of "$step" taken)" 2>/dev/null; then run_step "$step"; fi
        done
    done
}

# Each lane has its own process group, so that an interrupt can end everything that it started.
run_lanes() { # "NAME..."...
    local lane names
    set -m
    for lane in "$@"; do
        read -ra names <<<"$lane"
        (
            set +m
            run_lane "${names[@]}"
        ) &
        echo "-$!" >>"$logs/groups"
    done
    set +m
    wait
    rm "$logs/groups"
}

stop_lanes() {
    [ -e "$logs/groups" ] || return 0
    local groups
    mapfile -t groups <"$logs/groups"
    kill -- "${groups[@]}" 2>/dev/null || true
    rm "$logs/groups"
    wait
}

# Stops the lanes if the script is killed with SIGKILL, which runs no trap.
start_watchdog() {
    set -m
    { tail --pid $$ --follow /dev/null && stop_lanes; } </dev/null &>/dev/null &
    disown
    set +m
}

# Runs the steps in `queue`. A lane that has finished its own steps helps with those that only compute.
run_queue() {
    local deferred=("${lone_steps[@]}") all=("${lanes[@]/%/ ${computing_steps[*]}}") core
    for ((core = 1; core < $(nproc); core++)); do all+=("${computing_steps[*]}"); done
    run_lanes "${all[@]}"
    deferred=()
    run_lanes "${queue[*]}"
}

# Prints the output of each step that did not pass, then a summary. Sets `failed` to the steps that fail the run.
report() { # STEP...
    local step outcome
    local -A counts=([ok]=0 [reused]=0 [skipped]=0 [FAILED]=0)
    failed=()
    for step in "$@"; do
        # A step without a result did not run, which is not a pass.
        [ -e "$(file_of "$step" result)" ] || record "$step" FAILED "not run" >/dev/null
        outcome=$(outcome_of "$step")
        counts[$outcome]=$((counts[$outcome] + 1))
        [[ $outcome == @(FAILED|skipped) ]] || continue
        if [ "$outcome" = FAILED ] || ! $allows_skips; then failed+=("$step"); fi
        [ -e "$(file_of "$step" log)" ] || continue
        say "The last lines of $step"
        tail -n 100 "$(file_of "$step" log)" | cut -c 1-300
    done
    say "Summary"
    for step in "$@"; do
        cat "$(file_of "$step" result)"
        grep -hs '^Note: ' "$(file_of "$step" log)" || true
    done
    echo "The run took $(duration $SECONDS)."
    [ "${counts[reused]}" -eq 0 ] || echo "${counts[reused]} passes were reused from an earlier run with the same inputs."
    echo "$((counts[ok] + counts[reused])) passed, ${counts[FAILED]} failed, ${counts[skipped]} skipped"
}
