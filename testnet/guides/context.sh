# What the guides assume: files, buckets and the values of placeholders. Patterns match `PAGE: COMMAND`.
# Machines 1 to 3 are the cluster `home`, 4 is `offsite`, 5 is `spare`, and the others join or start later.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

first_pages=(s3-clients applications websites folders two-way-sync webdav accounts encryption erasure-coding)
last_pages=(witness disks system-disk outside-access leaving disaster-recovery)

# Prints why a command cannot run here, if it cannot.
obstacle() {
    case $1 in
        *': ./testnet/'* | *': node/deploy/package' | *': cargo install '*) echo 'builds Shoal' ;;
        *': sudo apt '* | *': sudo tar '* | *': sudo useradd '*) echo 'changes the installed system' ;;
        *systemctl* | *journalctl*) echo 'needs systemd' ;;
        *'sudo -u shoal-sync '* | *'chown -R shoal:'* | *'--data-dir /var/lib/shoal '*) echo "needs the package's users" ;;
        installation:*docker* | kubernetes:*) echo 'needs Docker or Kubernetes' ;;
        *'mount -t davfs '* | *'shoal mount'* | *fusermount3*) echo 'needs FUSE; see the mount suite' ;;
        *'shoal oidc '@(configure|relink|unlink|remove)*) echo 'needs a provider; see the oidc suite' ;;
        off-site-copy:*@(restic |rclone |restored/|mount|set -e|trap |AWS_)*) echo 'needs an SFTP server; the off-site suite uses a directory instead' ;;
        *'shoal cluster replace '*) echo 'waits for new hardware' ;;
        *': mc '*) command -v mc >/dev/null || echo 'mc is not installed; the s3-applications suite runs it' ;;
    esac
}

log_in() { # MACHINE PROFILE
    on "$1" shoal key create | shoal login "https://127.0.0.$1:4780/#ca=$(fingerprint "$1")" --profile "$2" &&
        on "$1" shoal cluster ca >"$2.pem"
}

fingerprint() { on "$1" shoal cluster ca --link | sed 's/.*#ca=//'; }

peer_id() { on "$1" shoal top --json --count 1 | grep -oP '"peer_id":"\K[^"]+' | sed -n 1p; }

fill() { command=${command//"$1"/"$2"}; }

has_stopped() { ! grep -qs shoald "/proc/$1/cmdline"; }

stop() { # MACHINE
    local pid
    machine=$1
    pid=$(cat "machine$1/.local/state/shoal/shoald.pid") || return
    has_stopped "$pid" || kill "$pid"
    eventually has_stopped "$pid"
}

# Passes if a command that never ends prints the text.
prints() { # TEXT COMMAND
    script -qefc "stty cols 120 rows 30; $2" "$HOME/screen" >/dev/null &
    eventually grep -qs "$1" "$HOME/screen" && kill $! && rm "$HOME/screen"
}

create_clusters() {
    mkdir -p album docs public Documents /etc/wireguard /mnt/{usb,offsite,one,two,old,new,hdd}
    echo 'The notice period' | tee README.md {docs,Documents}/a.txt album/oslo.jpg public/index.html {report,scan}.pdf restic-password
    sed -n '/^```json/,/^```/ { /```/!p }' "$repository/docs/using/applications.md" >media.json
    sed -n '/^```xml/,/^```/ { /```/!p }' "$repository/docs/using/applications.md" >cors.xml
    PASSWORD='a long walk by the sea'
    on 4 shoald setup --cluster offsite --tls-name offsite.example.net --blocks-dir /mnt/one --blocks-dir /mnt/two
}

# Runs before each command. It may fill in `command`, also with the answers to setup's questions,
# and choose the `machine` for `sudo` and `shoald`.
prepare() {
    case $1 in
        'README: sudo shoald setup') command+=' --cluster home --tls-name home.example.net' ;;
        README:*--join*) machine=3 && on 2 shoald setup --join "$(on 1 shoal cluster invite)" --blocks-dir /mnt/old ;;
        README:*upload*) log_in 1 default && log_in 1 home && log_in 4 offsite ;;
        applications:*'alias set shoal'*) export AWS_CA_BUNDLE=$HOME/shoal.crt SSL_CERT_FILE=$HOME/shoal.crt ;;
        applications:*'alias set old'*)
            OLD_ENDPOINT=https://offsite.example.net:4781
            cat offsite.pem >>shoal.crt
            read -r OLD_ACCESS_KEY OLD_SECRET_KEY < <(on 4 shoal key create --s3 | cut -d= -f2 | xargs)
            on 4 shoal upload report.pdf --to archive/
            ;;
        applications:*get-json*) mc anonymous set download old/archive && mc ilm rule add --expire-days 9 old/archive ;;
        websites:*' mb '*) export AWS_CA_BUNDLE=$HOME/shoal.crt ;;
        folders:*--watch) command="prints transferred ${command@Q}" ;;
        'monitoring: shoal top') command="prints home ${command@Q}" ;;
        *'shoal login '*'--user ann')
            fill FINGERPRINT "$(fingerprint 1)"
            sudo shoal user passwd ann <<<"$PASSWORD"
            command+=" <<<${PASSWORD@Q}"
            export XDG_CONFIG_HOME=$HOME/ann
            ;;
        two-way-sync:*@(merge|confirm)*)
            seq -f Documents/%g 200 | xargs touch
            shoal sync --two-way Documents shoal://home-ann/documents && rm Documents/*
            ! shoal sync --two-way Documents shoal://home-ann/documents
            ;;
        webdav:*TOKEN* | accounts:*disable*)
            unset XDG_CONFIG_HOME AWS_CA_BUNDLE RCLONE_CA_CERT SSL_CERT_FILE
            fill TOKEN "$(shoal key create --user ann)"
            shoal grant backup --user ann --write
            ;;
        accounts:*'user create'*) shoal user rm ann --to admin ;;
        encryption:*setup*) machine=5 && command+=' --cluster spare' ;;
        encryption:*rotate-key*)
            log_in 5 spare && stop 5 && cp -p /etc/shoal/encryption.key old.key && cp -p old.key new.key
            openssl rand -hex 32 >new.key
            ;;
        off-site-copy:*fsck) on 5 shoald setup ;;
        friends:*'friend add'*) fill TICKET "$(shoal friend invite --as ben)" && command="on 4 $command" ;;
        friends:*/media/usb/*)
            fill /media/usb/2024/ album/ && on 4 shoal follow rm copies/ann && command="on 4 $command"
            ;;
        friends:*'--folder copies/ann') on 4 shoal cluster config --audience friends && command="on 4 $command" ;;
        friends:*@(ann:|follow)*) eventually on 4 shoal cat ann:photos/2024/oslo.jpg && command="on 4 $command" ;;
        search:*holiday*)
            shoal upload album/oslo.jpg --to photos/
            shoal upload report.pdf --to papers/lease.pdf --content-type text/plain
            ;;
        search:*--text*) command="eventually $command" ;;
        sharing:*PASSWORD*) rm readme.md && URL=$(shoal share create notes/readme.md --password <<<"$PASSWORD") ;;
        sharing:*download*) URL=$(shoal share create notes/readme.md) ;;
        sharing:*-T*) URL=$(shoal share create notes/inbox/ --upload) ;;
        trash:*'ls --deleted'*)
            for key in reports/a home/a budget.ods budget.ods; do date +%N | shoal upload - --to docs/$key; done
            shoal rm docs/reports/a && shoal user create laptop --restricted && shoal grant docs --user laptop --write
            ;;
        trash:*yesterday*) fill 'yesterday 18:00' "$(date -u +%FT%T.%3NZ)" ;;
        trash:*'rm --deleted'*) shoal rm docs/reports/a ;;
        trash:*' 17') fill 17 "$(shoal versions docs/budget.ods | awk 'END { print $1 }')" ;;
        configuration:*'shoald config'*) machine=6 ;;
        configuration:*--config*)
            command="HOME=$HOME/machine6 SHOAL_HTTP=127.0.0.6:4780 SHOAL_S3=off SHOAL_LISTEN=/ip4/127.0.0.6/tcp/0 $command"
            command="prints 'daemon started' ${command@Q}"
            ;;
        installation:*recover) stop 5 && cp new.key /etc/shoal/encryption.key ;;
        networks:*setup*) machine=7 && command+=' --cluster office' ;;
        operations:*'rm --deleted'*) shoal upload report.pdf scan.pdf --to videos/ && shoal rm videos/scan.pdf ;;
        operations:*'set archive'*) shoal upload report.pdf --to archive/ && shoal user create backup ;;
        recovery:*FILE*) fill FILE report.pdf && fill BUCKET/KEY archive/report.pdf ;;
        leaving:*mountpoint*) mount -t tmpfs tmpfs /mnt/usb ;;
        leaving:*uninstall) machine=7 ;;
        witness:*setup*) machine=8 ;;
        disks:*acknowledge*) fill attic "$(peer_id 2)" && fill /mnt/usb/shoal /mnt/old ;;
        relays:*--relay\ *) machine=10 && fill PEER_ID "$(peer_id 4)" && command+=' --cluster closed' ;;
        relays:*--relay-for*) machine=11 && fill PEER_ID "$(peer_id 10)" ;;
        disks:*) machine=2 ;;
        system-disk:*export*) stop 4 && rm -r restored ;;
        system-disk:*setup*) machine=9 ;;
        disaster-recovery:*'recover --from'*) stop 9 && stop 8 && stop 3 && stop 2 && stop 1 && cp /mnt/offsite/metadata.backup . ;;
    esac || return
    [[ $command != *TICKET* ]] || fill TICKET "$(on 1 shoal cluster invite)"
}
