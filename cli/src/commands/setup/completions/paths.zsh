_shoal() {
    # Asks the client for remote paths. It fails for any other word.
    local found last=${(Q)words[CURRENT]}
    [[ -z $compstate[quote] ]] || last=$PREFIX
    if found=$(SHOAL_COMPLETE=1 "${(@Q)words[1,CURRENT-1]}" "$last" 2>/dev/null); then
        local -a paths=(${(f)found})
        compset -P '--*='
        compadd -S '' -- ${(M)paths:#*/}
        compadd -- ${paths:#*/}
        return 0
    fi
