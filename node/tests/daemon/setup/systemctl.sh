#!/bin/sh
# Stands in for systemctl, loginctl and journalctl, with one user unit. It kills its caller after
# the action whose number is in the file `interrupt`. The file `late-records` replaces the peer's
# disk records while setup is planning.
cd "$HOME" || exit 1
state=state/shoal
is_active() { grep -qsF "$HOME" "/proc/$(cat unit.pid)/cmdline"; }

case "${0##*/} $1 $2" in
    'journalctl '*) exec tac $state/shoald.log ;;
    'loginctl show-user '*) echo Linger=no; exit ;;
    'loginctl enable-linger '*) touch lingering ;;
    'systemctl --user show-environment' | 'systemctl --user reset-failed') exit 0 ;;
    'systemctl --user is-enabled') exec test -e enabled ;;
    'systemctl --user is-active')
        if [ -e late-records ]; then mv late-records data/shoal/blocks-dir; fi
        is_active
        exit
        ;;
    'systemctl --user daemon-reload') cp config/systemd/user/shoald.service loaded ;;
    'systemctl --user enable') touch enabled ;;
    'systemctl --user disable') rm enabled ;;
    'systemctl --user stop')
        if is_active; then kill "$(cat unit.pid)"; fi
        while is_active; do sleep 0.1; done
        ;;
    'systemctl --user restart')
        mkdir -p $state
        eval "set -- $(sed -n 's/^ExecStart=//p' loaded)"
        "$@" </dev/null >>$state/shoald.log 2>&1 &
        echo $! >unit.pid
        # Like Type=exec, return once the program runs.
        while [ -e /proc/$!/exe ] && ! grep -qs -e --config /proc/$!/cmdline; do sleep 0.1; done
        ;;
    *) exit 1 ;;
esac

echo >>actions
if [ "$(wc -l <actions)" = "$(cat interrupt)" ]; then kill -KILL $PPID; fi
