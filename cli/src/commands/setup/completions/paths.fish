
# Asks the client for remote paths. It fails for any other word.
function __fish_shoal_paths
    set -l words (commandline -opc)
    set -l last (commandline -ct | string unescape)
    SHOAL_COMPLETE=1 $words "$last" 2>/dev/null
end
complete -c shoal -n '__fish_shoal_paths >/dev/null' -f -a '(__fish_shoal_paths)'
complete -c shoal -n '__fish_shoal_paths >/dev/null' -l to -l in -l import -x -a '(__fish_shoal_paths)'
