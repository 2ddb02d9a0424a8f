# What the commands in the guides' prose and tables assume. Prose often names a command without its arguments, so those
# are added here. Each command prepares its own state, because the order follows the text.
# Machines 1 to 3 are the cluster `home`, and 4 is its friend. Commands that start or change a peer get a new machine.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

create_inline_context() {
    newest=4
    mount -t tmpfs tmpfs /var/lib
    on 1 shoald setup --cluster home &&
        on 2 shoald setup --join "$(on 1 shoal cluster invite)" &&
        on 3 shoald setup --join "$(on 1 shoal cluster invite)" &&
        log_in 1 default && shoal user create ann --restricted && shoal user create laptop --restricted &&
        shoal upload report.pdf --to shoal://docs/ && shoal grant docs --user laptop --write &&
        publish_notes && on 4 shoal publish --folder photos/2024 --audience friends &&
        shoal cluster config --audience friends &&
        shoal friend add "$(on 4 shoal friend invite --as ben)" --as ann &&
        eventually shoal ls ann:photos/2024/ && start_receiver
}

add() { command+=" $*"; }

new_machine() { machine=$((++newest)); }

# Makes a cluster of one stopped peer, with a file and this many blocks disks.
stopped_peer() { # DISKS
    local disks=() disk
    new_machine
    for disk in $(seq "$1"); do mkdir "/mnt/$machine-$disk" && disks+=(--blocks-dir "/mnt/$machine-$disk"); done
    mkdir "/mnt/$machine-new"
    shoald setup --cluster "spare$machine" "${disks[@]}" &&
        head -c 3M /dev/urandom | sudo shoal upload - --to shoal://docs/large && stop "$machine"
}

drain_disk() { # DIR
    local config=machine$machine/.config/shoal/shoald.toml
    echo "drain-dir = [\"$1\"]" >>"$config"
    shoald setup && eventually is_drained && stop "$machine"
}

is_drained() { grep -q 'is drained' <<<"$(sudo shoal doctor)"; }

# Writes or rewrites enough of the friend's files for a follow to ask for consent.
publish_notes() {
    local number
    for number in {1..12}; do date +%N >"public/$number"; done
    on 4 shoal sync public shoal://photos/2024
}

follow() {
    local number
    grep -q copies/ann <<<"$(shoal follow ls)" || shoal follow add ann:photos/2024 --to shoal://copies/ann --max-size 1GB
    for number in {1..12}; do eventually shoal stat "copies/ann/$number" || return; done
}

first_id() { "$@" --json | grep -oP '"id": "?\K[^",]+' | sed -n 1p; }

prepare_inline() {
    local link
    machine=1
    shoal upload album/oslo.jpg --to shoal://photos/ || return
    case ${1#inline: } in
        'shoal '@(user|key|bucket|share|folder)) add ls ;;
        'shoal scrub') add status ;;
        'shoal top') command="prints home ${command@Q}" ;;
        'shoal follow') add ls ;;
        'shoal cat --text')
            shoal bucket set docs --index-contents true && shoal upload holiday.txt --to shoal://docs/
            add docs/holiday.txt && command="eventually $command"
            ;;
        'shoal user quota') add ann ;;
        'shoal user add ann') fill ann dora ;;
        'shoal share create Family '*) shoal mkdir Family ;;
        'shoal ls .') shoal home --create ;;
        'shoal upload album '* | 'shoal backup '*) ;;
        'shoal '@(check|download)*Backups/*) shoal backup ~/Documents --to Backups/ ;;
        'shoal check') add album album ;;
        'shoal download --preserve') add photos/oslo.jpg -o preserved.jpg ;;
        'shoal completions') add bash ;;
        'shoal mkdir') add Recipes ;;
        'shoal share create') add photos/oslo.jpg ;;
        'shoal share create --group') shoal group create readers && add readers photos/oslo.jpg ;;
        'shoal folder add') add Documents shoal://docs/documents --no-service '&& shoal folder rm Documents' ;;
        'shoal folder merge')
            mkdir many && seq -f many/%g 200 | xargs touch && shoal sync --two-way many shoal://docs/many && rm many/* &&
                ! shoal sync --two-way many shoal://docs/many && add many
            ;;
        'shoal follow add') add ann:photos/2024 --to shoal://copies/first --max-size 1GB '&& shoal follow rm copies/first' ;;
        'shoal alert test') says 8080 shoal alert ls || shoal alert add http://127.0.0.1:8080/test ;;
        *'-r home-admin') shoal home --create && date | shoal upload - --to home-admin/a && shoal upload scan.pdf --to home-admin/a ;;
        'shoal '@(user\ invite|user\ disable)) add ann '&& shoal user enable ann' ;;
        'shoal user passwd') add "<<<${PASSWORD@Q}" ;;
        'shoal login'*)
            link="https://127.0.0.1:4780/#ca=$(fingerprint 1)"
            fill "'LINK'" LINK && fill LINK "'$link'" && fill NAME other
            add "<<<$(shoal key create)"
            ;;
        *'key create --user NAME') fill NAME ann ;;
        *'key revoke'*) command="shoal key revoke $(first_id shoal key create --user ann)" ;;
        *'--group NAME') shoal group create family && fill NAME family && fill BUCKET docs ;;
        *'policy rm'*) shoal key create --user laptop --keep-history docs ;;
        *'policy allow') add photos --public ;;
        *'bucket '@(show|wait) | *'ls --deleted' | 'shoal '@(search|lock)) add photos ;;
        *BUCKET) fill BUCKET photos ;;
        'shoal home') shoal home --create ;;
        'shoal unpublish') add --bucket photos ;;
        'shoal '@(rm|stat)) add photos/oslo.jpg ;;
        'shoal '@(ls|download|mv|rm)' Photos/'*) shoal upload album/oslo.jpg --to Photos/ ;;
        'shoal download') add photos/oslo.jpg -o copy.jpg ;;
        'shoal restore'?( -r)) shoal rm photos/oslo.jpg && add photos/oslo.jpg ;;
        'shoal restore --undo')
            shoal upload scan.pdf --to shoal://docs/undone/ && add "$(first_id shoal activity docs/undone)" docs/undone
            ;;
        'shoal fsck --repair-from') add album ;;
        *'--owner ann --home') shoal bucket show home-ann || shoal bucket create home-ann ;;
        'shoal upload'*) add scan.pdf --to shoal://docs/ ;;
        'shoal trash empty') shoal upload scan.pdf --to home-admin/old && shoal rm home-admin/old && add --yes ;;
        'shoal backup') add album --to home-admin/Backups/ ;;
        'shoal share BUCKET/KEY') fill BUCKET/KEY photos/oslo.jpg ;;
        'shoal sync --preserve ~/Photos '*) mkdir -p ~/Photos && cp scan.pdf ~/Photos/ ;;
        'shoal sync'*) add album shoal://album ;;
        *'publish CID') fill CID "$(shoal upload --pin scan.pdf --json | grep -m 1 -oP '"cid": "\K[^"]+')" ;;
        *'share hide ID')
            fill ID "$(first_id shoal share create photos/oslo.jpg --user ann)"
            add --token "$(shoal key create --user ann)"
            ;;
        *'friend invite') add --as cy ;;
        *'friend invite --address') add ann.example.net ;;
        *'friend add') add "$(on 4 shoal friend invite)" --as ann ;;
        *'follow approve'*)
            link=adopted/$SECONDS && shoal upload public/1 --to "shoal://$link/" &&
                shoal follow add ann:photos/2024 --to "$link" --max-size 1GB --adopt --publish
            command="eventually shoal follow approve $link && shoal follow rm $link"
            ;;
        *'unpublish --folder'*) shoal upload scan.pdf --to shoal://docs/back/ && shoal publish --folder docs/back && add docs/back ;;
        *NAME:) fill NAME ann ;;
        *'follow confirm'*) follow && publish_notes && command="eventually $command copies/ann" ;;
        *'follow rm') follow && add copies/ann ;;
        *'folder '@(run|rm))
            mkdir "folder-${1##* }" && shoal folder add "folder-${1##* }" "shoal://docs/${1##* }" --no-service
            if [[ $1 == *rm ]]; then add folder-rm; else command="prints folder-run ${command@Q}"; fi
            ;;
       
        *'queue '@(retry|forget)) add --all ;;
        *'cluster backup') add metadata.backup --force ;;
        *'config --url') add https://home.local:4780 ;;
        *'--require-encryption true')
            openssl rand -hex 32 >peer.key && chmod 600 peer.key && new_machine
            shoald setup --cluster encrypted --encryption-key-file peer.key && command="sudo $command"
            ;;
        *'ca --replace') command="script -qec ${command@Q} /dev/null <<<y" ;;
        *'cluster set'*)
            [[ $1 == *PEER* ]] || add PEER --zone
            if [[ $command == *zone ]]; then add attic; else add 100GB; fi
            fill PEER attic
            ;;
        *'cluster remove NAME --force')
            new_machine && shoald setup --name "lost$machine" --join "$(shoal cluster invite)" && stop "$machine"
            fill NAME "lost$machine" && machine=1
            ;;
        *'cluster '@(drain|remove))
            new_machine && shoald setup --name "old$machine" --join "$(shoal cluster invite)"
            command="shoal cluster drain old$machine && shoal cluster remove old$machine"
            ;;
        *'setup --help') ;;
        *--replace-disk*)
            stopped_peer 0 && fill /var/lib/shoal "$HOME/machine$machine/.local/share/shoal" && fill /mnt/hdd1 "/mnt/$machine-new"
            ;;
        *'setup --cluster NAME') new_machine && fill NAME "spare$machine" ;;
        *'shoald setup'*--join*) new_machine && fill SITE office ;;
        *'shoald setup'*)
            mkdir -p .cargo/bin && ln -sf "$(type -P shoald)" .cargo/bin/
            new_machine && add --cluster "spare$machine"
            ;;
        *'shoald --data-dir'*)
            command="SHOAL_HTTP=127.0.1.1:4780 SHOAL_S3=off SHOAL_LISTEN=/ip4/127.0.1.1/tcp/0 $command"
            command="prints 'daemon started' ${command@Q}"
            ;;
        *--rejoin*)
            stop 3 && fill TICKET "$(shoal cluster invite)"
            command="HOME=$HOME/machine3 exec unshare --map-user=1000 --map-group=1000 $command"
            command="prints 'daemon started' ${command@Q} && eventually on 3 shoald setup"
            ;;
        *'--from NAMES'*)
            stopped_peer 1 && fill DISK... "/mnt/$machine-1" && fill restored "saved$machine"
            fill NAMES "$(compgen -G "/mnt/$machine-1/rescue/names-*.copy.backup")"
            ;;
        *'recover --from FILE')
            new_machine && shoald setup --cluster backup && sudo shoal cluster backup own.backup && stop "$machine"
            fill FILE own.backup
            ;;
        *'shoald recover'*) stopped_peer 0 ;;
        'shoald export') stopped_peer 1 && add "/mnt/$machine-1" --to "saved$machine" ;;
        *move-blocks) stopped_peer 0 && add --to "/mnt/$machine-new" ;;
        *move-blocks*) stopped_peer 1 ;;
        *'DIR --lost') stopped_peer 2 && rm -r "/mnt/$machine-2" && fill DIR "/mnt/$machine-2" ;;
        *remove-disk*)
            stopped_peer 2 && drain_disk "/mnt/$machine-2" && command="shoald remove-disk /mnt/$machine-2"
            ;;
    esac || return
    [[ $command != *TICKET* ]] || fill TICKET "$(on 1 shoal cluster invite)"
}
