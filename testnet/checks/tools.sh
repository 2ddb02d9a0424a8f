# Installs the programs that the selected steps of testnet/test need.
# shellcheck shell=bash disable=SC2034,SC2154

uses_browser() {
    selected browser surfaces || { selected home && can_boot_containers; } || { $full && selected friends; }
}

install_tools() {
    local programs=(ps:procps)
    if selected shellcheck; then programs+=(shellcheck:shellcheck); fi
    if selected long_tests manual more_scenarios experiments; then programs+=(ip:iproute2); fi
    if $full && selected more_scenarios; then programs+=(nft:nftables); fi
    if selected long_tests manual more_scenarios browser; then programs+=(pdftotext:poppler-utils); fi
    if selected long_tests browser; then programs+=(ffmpeg:ffmpeg heif-thumbnailer:heif-thumbnailer); fi
    if selected long_tests && [[ $(tesseract --list-langs 2>/dev/null) != *$'\n'eng* ]]; then
        install_packages tesseract-ocr tesseract-ocr-eng
    fi
    if $full && selected more_scenarios; then programs+=(mkfs.xfs:xfsprogs mkfs.btrfs:btrfs-progs mergerfs:mergerfs); fi
    if selected models; then programs+=(javac:default-jdk-headless); fi
    if selected install; then programs+=(systemd-analyze:systemd); fi
    if selected manual long_tests; then programs+=(curl:curl); fi
    if selected friends upgrade surfaces; then programs+=(/usr/sbin/nft:nftables); fi
    if $full && selected friends; then
        programs+=(certutil:libnss3-tools pdftotext:poppler-utils /usr/sbin/miniupnpd:miniupnpd-nftables)
    fi
    if selected acme https findings friends upgrade home surfaces; then programs+=(ip:iproute2 curl:curl openssl:openssl); fi
    if selected acme https; then programs+=(pebble:pebble zstd:zstd); fi
    if selected home && can_boot_containers; then
        programs+=(systemd-nspawn:systemd-container certutil:libnss3-tools dpkg-shlibdeps:dpkg-dev)
        need_machine_tree
    fi
    if selected eslint api_types s3; then programs+=(node:nodejs npm:npm); fi
    if uses_browser; then programs+=(node:nodejs npm:npm "${CHROMIUM:-chromium}:chromium"); fi
    if selected browser surfaces && [ -z "${CHROMIUM:-}" ]; then programs+=(chromium-headless-shell:chromium-headless-shell); fi
    if selected manual; then programs+=(wg:wireguard-tools qrencode:qrencode); fi
    if selected s3 manual; then programs+=(rclone:rclone restic:restic aws:awscli s3cmd:s3cmd openssl:openssl); fi
    if selected surfaces; then programs+=(rclone:rclone); fi
    if selected webdav; then programs+=(litmus:litmus rclone:rclone); fi
    if selected davfs2 && can_mount_fuse; then programs+=(/sbin/mount.davfs:davfs2 rclone:rclone vim:vim); fi
    if selected mount s3 surfaces long_tests && can_mount_fuse; then programs+=(fusermount3:fuse3); fi
    if selected two_way mount commands; then programs+=(curl:curl git:git sqlite3:sqlite3 vim:vim); fi
    if selected two_way && [ -w /dev/loop-control ]; then
        programs+=(mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs)
        if $full; then programs+=(mkfs.btrfs:btrfs-progs mkfs.exfat:exfatprogs mount.exfat-fuse:exfat-fuse); fi
    fi
    if $full && { selected two_way || { selected davfs2 && can_mount_fuse; }; }; then
        [ -e /usr/lib/libreoffice/program/libswlo.so ] || install_packages libreoffice-writer-nogui
        /usr/bin/python3 -c 'import uno' 2>/dev/null || install_packages python3-uno
    fi
    need_programs "${programs[@]}"
    if $full && selected friends && ! have ipfs; then
        local kubo=${XDG_CACHE_HOME:-$HOME/.cache}/shoal/kubo
        PATH=$PATH:$kubo/bin
        # Without Kubo, its test is skipped.
        have ipfs || install_conda "$kubo" kubo=0.40 || true
    fi
    if selected eslint api_types || uses_browser; then need_node_modules testnet/browser; fi
    if selected eslint; then need_node_modules testnet/e2e/ipfs; fi
    if selected eslint s3; then need_node_modules testnet/e2e/s3/javascript; fi
    if selected s3 surfaces; then need_boto3; need_nginx; fi
    if selected oidc; then need_programs openssl:openssl; need_glewlwyd; fi
    has_applications=false
    if selected applications && install_applications; then
        has_applications=true
        need_programs openssl:openssl
        need_nginx
        need_ansible
    fi
    if selected ruff; then ruff=$(python_tool ruff 0.16.9); fi
    if selected mypy; then mypy=$(python_tool mypy 2.5.0); fi
    if selected alerts more_scenarios; then need_prometheus; fi
}
