# What the guides assume: files, buckets and the values of placeholders. Patterns match `PAGE: COMMAND`.
# Machines 1 to 3 are the cluster `home`, 4 is `offsite`, 5 is `spare`, and the others join or start later.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

host_names=([1]=study [2]=attic [3]=garage)
first_pages=(first-machines README moving-files how-files-are-kept symptoms deployment monitoring recovery upgrades leaving)
first_pages+=(folders search two-way-sync s3-clients applications websites webdav sharing trash accounts encryption erasure-coding off-site-copy)
last_pages=(witness disks system-disk outside-access disaster-recovery)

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
        off-site-copy:*@(restic |rclone |restored/|rescued|mounted|set -e|trap |AWS_)*) echo 'needs an SFTP server; the off-site suite uses a directory instead' ;;
        *'shoal cluster replace '*) echo 'waits for new hardware' ;;
        *': mc '*) command -v mc >/dev/null || echo 'mc is not installed; the s3-applications suite runs it' ;;
    esac
}

# Passes for commands that are safe to repeat, and whose output can depend on work in the background.
is_query() {
    case $1 in
        *' '@(search|ls|cat|status|show|doctor|fsck)?( *)) ;;
        'shoal '@(cluster config|alert test|bucket classes|bucket wait *)) ;;
        *) false ;;
    esac
}

says() { grep -q "$1" <<<"$("${@:2}")"; }

is_safe() { says '"state": "safe"' on 1 shoal cluster status --json; }

start_receiver() {
    python3 -c 'from wsgiref.simple_server import make_server
make_server("127.0.0.1", 8080, lambda _, respond: respond("200 OK", []) and []).serve_forever()' &>/dev/null &
    eventually curl -s http://127.0.0.1:8080
}

log_in() { # MACHINE PROFILE
    on "$1" shoal key create | shoal login "https://127.0.0.$1:4780/#ca=$(fingerprint "$1")" --profile "$2" &&
        on "$1" shoal cluster ca >"$2.pem"
}

fingerprint() { on "$1" shoal cluster ca --link | sed 's/.*#ca=//'; }

peer_id() { on "$1" shoal top --json --count 1 | grep -oP '"peer_id":"\K[^"]+' | sed -n 1p; }

fill() { command=${command//"$1"/"$2"}; }

has_stopped() { ! grep -qs shoald "/proc/$1/cmdline"; }

has_ended() { ! kill -0 "$1"; }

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
    mkdir -p album public Documents /etc/wireguard /mnt/{usb,offsite,one,two,old,new,hdd}
    echo 'A sample' | tee album/oslo.jpg public/index.html {report,scan}.pdf
    echo 'The notice period is three months.' >Documents/lease.txt
    echo 'Book the ferry to Oslo.' >holiday.txt
    sed -n '/^```json/,/^```/ { /```/!p }' "$repository/docs/using/applications.md" >media.json
    sed -n '/^```xml/,/^```/ { /```/!p }' "$repository/docs/using/applications.md" >cors.xml
    PASSWORD='a long walk by the sea'
    on 4 shoald setup --cluster offsite --tls-name offsite.example.net --blocks-dir /mnt/one --blocks-dir /mnt/two &&
        on 4 shoal upload report.pdf --to shoal://archive/
}

# Runs before each command. It may fill in `command`, also with the answers to setup's questions,
# and choose the `machine` for `sudo` and `shoald`.
prepare() {
    case $1 in
        'first-machines: sudo shoald setup') command+=' --cluster home --tls-name home.example.net' ;;
        first-machines:*--join*) machine=2 && command+=' --blocks-dir /mnt/old' ;;
        first-machines:*status)
            on 3 shoald setup --join "$(on 1 shoal cluster invite)" &&
                log_in 1 default && log_in 1 home && log_in 4 offsite && shoal home --create &&
                shoal cluster config --url https://home.local:4780 && eventually is_safe
            ;;
        'README: sudo shoald setup') machine=12 && command+=' --cluster other' ;;
        README:*--join*) machine=13 && fill TICKET "$(on 12 shoal cluster invite)" && command+=' && stop 13 && stop 12' ;;
        monitoring:*'alert add'*) start_receiver ;;
        applications:*'alias set shoal'*) export AWS_CA_BUNDLE=$HOME/shoal.crt SSL_CERT_FILE=$HOME/shoal.crt ;;
        applications:*'alias set old'*)
            OLD_ENDPOINT=https://offsite.example.net:4781
            cat offsite.pem >>shoal.crt
            read -r OLD_ACCESS_KEY OLD_SECRET_KEY < <(on 4 shoal key create --s3 | cut -d= -f2 | xargs)
            ;;
        applications:*get-json*) mc anonymous set download old/archive && mc ilm rule add --expire-days 9 old/archive ;;
        websites:*' mb '*) export AWS_CA_BUNDLE=$HOME/shoal.crt ;;
        folders:*--watch) command="prints transferred ${command@Q}" ;;
       
        *'shoal login '*'--user admin')
            fill FINGERPRINT "$(fingerprint 1)"
            sudo shoal user passwd admin <<<"$PASSWORD"
            command+=" <<<${PASSWORD@Q}"
            ;;
        two-way-sync:*'folder ls')
            shoal folder run &>folder.log &
            folder_service=$!
            eventually says 'up to date' shoal folder ls
            ;;
        two-way-sync:*@(merge|confirm)*)
            has_ended "$folder_service" || { kill "$folder_service" && eventually has_ended "$folder_service"; }
            seq -f Documents/%g 200 | xargs touch
            shoal sync --two-way Documents shoal://home-admin/Documents && rm Documents/[0-9]*
            ! shoal sync --two-way Documents shoal://home-admin/Documents
            ;;
        webdav:*TOKEN*) unset AWS_CA_BUNDLE RCLONE_CA_CERT SSL_CERT_FILE && fill TOKEN "$(shoal key create)" ;;
        accounts:*'user add'*) shoal user rm ann --to admin ;;
        encryption:*setup*) machine=5 && command+=' --cluster spare' ;;
        encryption:*rotate-key*)
            log_in 5 spare && stop 5 && cp -p /etc/shoal/encryption.key old.key && cp -p old.key new.key
            openssl rand -hex 32 >new.key
            ;;
        off-site-copy:*'offsite fsck') cp new.key /etc/shoal/encryption.key && on 5 shoald setup ;;
        # Each page shows a first publication, but they share one cluster.
        @(friends|search):*' Photos'*' --audience '*) shoal cluster config --audience "${1##* }" --yes ;;
        friends:*'friend add'*) fill TICKET "$(shoal friend invite --as ben)" && on 4 shoal home --create && command="on 4 $command" ;;
        friends:*/media/usb/*) fill /media/usb/Photos/ album/ && on 4 shoal follow rm home-admin/Ann && command="on 4 $command" ;;
        friends:*'--folder Ann') command="on 4 $command" ;;
        friends:*'follow ls') eventually on 4 shoal stat home-admin/Ann/oslo.jpg && command="on 4 $command" ;;
        friends:*@(ann:|follow)*) eventually on 4 shoal cat ann:home-admin/Photos/oslo.jpg && command="on 4 $command" ;;
        search:*'notice period'*) eventually says lease.txt shoal search notice ;;
        sharing:*'Family/ --user'*) shoal upload holiday.txt --to Family/ ;;
        sharing:*PASSWORD*) rm oslo.jpg && URL=$(shoal share create home-admin/Photos/oslo.jpg --password <<<"$PASSWORD") ;;
        sharing:*download*) URL=$(shoal share create home-admin/Photos/oslo.jpg) ;;
        sharing:*-T*) URL=$(shoal share create home-admin/Inbox/ --upload) ;;
        trash:*'ls --deleted'*)
            for key in Reports/{may,june}.pdf budget.ods budget.ods; do date +%N | shoal upload - --to "home-admin/$key"; done
            shoal rm home-admin/Reports/may.pdf && shoal upload report.pdf --to shoal://docs/
            ;;
        trash:*--undo*) fill ID "$(shoal activity Reports/ | awk 'NR == 2 { print $1 }')" ;;
        trash:*yesterday*)
            fill 'yesterday 18:00' "$(date -u +%FT%T.%3NZ)" && shoal upload report.pdf --to home-admin/Reports/june.pdf
            ;;
        trash:*'rm --deleted'*) shoal rm home-admin/Reports/may.pdf ;;
        trash:*VERSION) fill VERSION "$(shoal versions home-admin/budget.ods | awk 'END { print $1 }')" ;;
        configuration:*'shoald config'*) machine=6 ;;
        configuration:*--config*)
            command="HOME=$HOME/machine6 SHOAL_HTTP=127.0.0.6:4780 SHOAL_S3=off SHOAL_LISTEN=/ip4/127.0.0.6/tcp/0 $command"
            command="prints 'daemon started' ${command@Q}"
            ;;
        https:*--url*) command+=' && shoal cluster config --url https://home.local:4780' ;;
        installation:*recover) stop 5 ;;
        networks:*setup*) machine=7 && command+=' --cluster office && stop 7' ;;
       
        operations:*'user quota'*) shoal upload report.pdf --to shoal://archive/ && shoal user create ben ;;
        recovery:*COPY*) mkdir -p copy && fill COPY copy ;;
        leaving:*mountpoint*) mount -t tmpfs tmpfs /mnt/usb ;;
        leaving:*uninstall) machine=12 ;;
        witness:*setup*) machine=8 ;;
        disks:*acknowledge*) eventually execute ;;
        relays:*--relay\ *) machine=10 && fill PEER_ID "$(peer_id 4)" && command+=' --cluster closed' ;;
        relays:*--relay-for*) machine=11 && fill PEER_ID "$(peer_id 10)" ;;
        disks:*) machine=2 ;;
        system-disk:*export*) stop 4 && rm -r restored ;;
        system-disk:*setup*) machine=9 ;;
        disaster-recovery:*'recover --from'*) stop 9 && stop 8 && stop 3 && stop 2 && stop 1 && cp /mnt/offsite/metadata.backup . ;;
    esac || return
    [[ $command != *TICKET* ]] || fill TICKET "$(on 1 shoal cluster invite)"
}
