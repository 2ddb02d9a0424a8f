# Ends a step of testnet/test that passes its deadline, and logs what was still running.
# shellcheck shell=bash disable=SC2154

# Prints a step's deadline in seconds. Each is several times what a slow machine needs.
deadline_of() { # STEP
    local minutes=60
    if is_among "$1" "${basic_steps[@]}" "${ci_steps[@]}"; then minutes=30; fi
    if is_among "$1" "${computing_steps[@]}"; then minutes=$((minutes * 2)); fi
    if $full; then minutes=$((minutes * 3)); fi
    if is_among "$1" "${compiling_steps[@]}"; then minutes=360; fi
    echo "${step_timeout:-$((minutes * 60))}"
}

descendants_of() { # PID
    local child
    for child in $(pgrep --parent "$1"); do
        echo "$child"
        descendants_of "$child"
    done
}

# Prints the ids of a step's processes. One whose parent has exited is recognised by the variable that run_step exports.
processes_of() { # STEP SHELL_PID
    descendants_of "$2"
    grep -lszxF "TESTNET_STEP_LOG=$(file_of "$1" log)" /proc/[0-9]*/environ | cut -d / -f 3
}

# Prints the Rust tests that a step has listed, and whose result is not in its log.
unfinished_tests() { # STEP
    sed -nE 's/.*test ([^ ]+)( - should panic)? \.\.\. (ok|FAILED|ignored).*/\1/p' "$(file_of "$1" log)" |
        grep -vxFf - "$(file_of "$1" tests)"
}

describe_running() { # STEP PID...
    echo "These processes were still running:"
    ps -ww --forest -o pid,stat,etime,time,args -p "${*:2}"
    [ -e "$(file_of "$1" tests)" ] || return 0
    echo "These tests had not finished (at most 20, in the order in which they start):"
    unfinished_tests "$1" | head -n 20
}

# Gives the processes ten seconds to unmount and remove what they created, and then kills them.
end_processes() { # STEP SHELL_PID PID...
    local tries remaining
    kill "${@:3}"
    for ((tries = 0; tries < 50; tries++)); do
        ps -o stat= -p "${*:3}" | grep -qv ^Z || break
        sleep 0.2
    done
    mapfile -t remaining < <(processes_of "$1" "$2")
    kill -KILL "${@:3}" "${remaining[@]}"
} 2>/dev/null

# Reads the id of the shell that runs a step, and then waits for the end of the input. Fails if the deadline comes first.
enforce_deadline() { # STEP
    local shell seconds processes running
    read -r shell
    seconds=$(deadline_of "$1")
    read -r -t "$seconds"
    [ $? -gt 128 ] || return 0
    mapfile -t processes < <(processes_of "$1" "$shell")
    running=$(describe_running "$1" "${processes[@]}")
    end_processes "$1" "$shell" "${processes[@]}"
    # The summary shows the end of the log, and repeats each note.
    printf '\n%s\nNote: the step was ended at its deadline of %s. SHOAL_STEP_TIMEOUT sets another.\n' \
        "$running" "$(duration "$seconds")" >>"$(file_of "$1" log)"
    return 1
}
