# Saves the passes of a long run, so that it can continue after it was stopped.
# A pass is a file in $saved. Its name is a hash of the step's name, the run's settings and the sources that the step reads.
# shellcheck shell=bash disable=SC2154

declare -A initial_sources initial_times

# Prints which sources a step depends on. A `compiled` step reads neither the manual nor the tests in other languages.
scope_of() { # STEP
    case ${1%%:*} in
        *scenarios | *simulation | bugs | sha_lanes | clippy | rustdoc | fuzz) echo compiled ;;
        *) echo all ;;
    esac
}

# Runs a command on the files in a scope that Git does not ignore, and hashes its output.
hash_of() { # SCOPE COMMAND...
    local paths=(.)
    [ "$1" = all ] || paths+=(':!'{docs,README.md,CHANGELOG.md,.github,testnet/{e2e,browser,manual}})
    git ls-files -z --cached --others --exclude-standard -- "${paths[@]}" | sort -zu |
        comm -z -23 - <(git ls-files -z --deleted | sort -zu) | xargs -0r "${@:2}" -- | sha256sum
}

# Unlike the content, the change time also shows an edit that was undone.
change_times() { hash_of "$1" stat -c '%n %.9Z'; } # SCOPE

is_unchanged() { [ "$(change_times "$1")" = "${initial_times[$1]}" ]; } # SCOPE

# Hashes the sources before anything is built from them.
open_results() {
    local scope
    mkdir -p "$saved"
    find "$saved" -type f -mtime +30 -delete
    for scope in all compiled; do
        initial_times[$scope]=$(change_times $scope)
        initial_sources[$scope]=$(hash_of $scope sha256sum)$(hash_of $scope stat -c %a)
    done
}

# Prints the seed of the unfinished run, or a new one.
saved_seed() {
    [ -s "$saved/seed" ] || echo "$((RANDOM + 1))$RANDOM" >"$saved/seed"
    cat "$saved/seed"
}

pass_file() { # STEP
    echo "$saved/$(printf '%s\n' "$1" "$run_settings" "${initial_sources[$(scope_of "$1")]}" | sha256sum | cut -c 1-64)"
}

has_saved_pass() { [ -e "$(pass_file "$1")" ]; } # STEP

# After an edit, a step may have seen a mixture of old and new sources, so its pass is not saved.
save_pass() { # STEP
    if is_unchanged "$(scope_of "$1")"; then echo "$1" >"$(pass_file "$1")"; fi
}
