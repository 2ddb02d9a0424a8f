
# Asks the client for remote paths, and leaves other words to the function above.
_shoal_paths() {
    local words found path
    # Bash would split a word at a colon. The x keeps an empty last word.
    # shellcheck disable=SC2162 # Backslashes escape spaces.
    read -a words <<<"${COMP_LINE:0:COMP_POINT}x"
    local last=$((${#words[@]} - 1))
    words[last]=${words[last]%x}
    if ! found=$(SHOAL_COMPLETE=1 "$1" "${words[@]:1}" 2>/dev/null); then
        _shoal "$@"
        return
    fi
    # Bash replaces only what follows the last colon.
    local typed=${words[last]#--*=}
    local kept=${typed%"${typed##*:}"}
    COMPREPLY=()
    while IFS= read -r path; do
        [ -z "$path" ] || COMPREPLY+=("$(printf %q "${path#"$kept"}")")
    done <<<"$found"
    compopt +o default +o bashdefault 2>/dev/null
    [[ ${COMPREPLY[0]} != */ ]] || compopt -o nospace 2>/dev/null
}
complete -F _shoal_paths -o bashdefault -o default shoal
