# Shared by the build, demo and test scripts: installs missing tools, selects a RocksDB and calls cargo.
# Sourcing it changes to the repository's root.
# shellcheck shell=bash

set -euo pipefail
caller_dir=$PWD
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }

have() { command -v "$1" >/dev/null; }

fail() {
    echo "$0: $*" >&2
    exit 1
}

usage_error() {
    echo "$0: $*; see --help" >&2
    exit 2
}

# Resolves a path that the user gave relative to their own working directory.
user_path() { (cd "$caller_dir" && realpath "$@"); }

[ -z "${CARGO_TARGET_DIR:-}" ] || CARGO_TARGET_DIR=$(user_path -ms -- "$CARGO_TARGET_DIR")

as_root() {
    if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

install_packages() { # PACKAGE...
    [ $# -gt 0 ] || return 0
    have apt-get || fail "install these packages and try again: $*"
    [ "$(id -u)" -eq 0 ] || have sudo || fail "ask an administrator to run: apt-get install $*"
    say "Installing with apt-get: $*"
    as_root apt-get update -qq
    # Debian starts a package's service on installation unless policy-rc.d forbids it.
    as_root bash -eu -s -- "$@" <<'END'
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    trap 'rm -f $policy' EXIT
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod +x $policy
fi
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" </dev/null >/dev/null
END
}

need_programs() { # PROGRAM:PACKAGE...
    local missing=() pair
    for pair in "$@"; do
        have "${pair%:*}" || missing+=("${pair#*:}")
    done
    install_packages "${missing[@]}"
}

# Root in a container often lacks the device, or the capability that both mounting and unshare need.
can_mount_fuse() {
    [ "$(id -u)" -eq 0 ] && [ -c /dev/fuse ] && (: <>/dev/fuse && unshare --mount true) 2>/dev/null
}

can_boot_containers() { [ "$(id -u)" -eq 0 ] && unshare --net --pid --fork --mount-proc true 2>/dev/null; }

# Installs the Debian system that testnet/e2e/machines boots. After a change, raise its number here and in containers.py.
need_machine_tree() {
    local tree=${XDG_CACHE_HOME:-$HOME/.cache}/shoal/machine-bookworm-2
    local packages=systemd-sysv,dbus,dbus-user-session,avahi-daemon,libnss-mdns,adduser,ca-certificates,curl,sudo,poppler-utils
    [ ! -d "$tree" ] || return 0
    need_programs debootstrap:debootstrap
    say "Installing Debian into $tree"
    rm -rf --one-file-system "$tree.part"
    mkdir -p "$tree.part"
    # In its own namespace, an interrupted debootstrap leaves no mounts behind.
    unshare --mount debootstrap --variant=minbase --include=$packages bookworm "$tree.part" >/dev/null ||
        fail "cannot install Debian; see $tree.part/debootstrap/debootstrap.log"
    rm "$tree.part"/var/cache/apt/archives/*.deb
    mv "$tree.part" "$tree"
}

need_prometheus() {
    if have prometheus; then
        need_programs promtool:promtool
        return
    fi
    install_packages prometheus
    # The tests start their own Prometheus. The packaged service would listen on every interface after a reboot, or
    # at once if the machine's own policy-rc.d allows it.
    as_root update-rc.d prometheus disable
    as_root service prometheus stop >/dev/null
}

need_nginx() {
    if have nginx || have /usr/sbin/nginx; then return; fi
    install_packages nginx
    # The tests start their own nginx, on loopback. The packaged service would listen on every interface.
    as_root update-rc.d nginx disable
    as_root service nginx stop >/dev/null
}

need_glewlwyd() {
    if have glewlwyd; then return; fi
    # Without this answer, the package tries to set up a database and fails.
    if have debconf-set-selections; then
        echo 'glewlwyd glewlwyd/config_type select No configuration' | as_root debconf-set-selections
    fi
    install_packages glewlwyd dbconfig-sqlite3
    # The tests start their own glewlwyd, on loopback. The packaged service has a default password.
    as_root update-rc.d glewlwyd disable
    as_root service glewlwyd stop >/dev/null
}

# Sets boto3_python to an interpreter that has boto3. Debian installs it only for its own.
need_boto3() {
    for boto3_python in python3 /usr/bin/python3; do
        if "$boto3_python" -c 'import boto3' 2>/dev/null; then return; fi
    done
    install_packages python3-boto3
}

# Installs a checker from PyPI and prints its path. Its version is pinned, because the default rules change.
python_tool() { # NAME VERSION
    local venv=${XDG_CACHE_HOME:-$HOME/.cache}/shoal/$1-$2
    if [ ! -x "$venv/bin/$1" ]; then
        python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
        say "Installing $1 into $venv"
        python3 -m venv "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check "$1==$2" || fail "cannot install $1"
    fi >&2
    echo "$venv/bin/$1"
}

need_node_modules() { # DIRECTORY
    [ ! "$1/node_modules/.package-lock.json" -nt "$1/package-lock.json" ] || return 0
    say "Installing the npm packages of $1"
    npm --prefix "$1" ci --silent || fail "cannot install the npm packages of $1"
}

need_cargo() {
    have cargo || fail "Rust 1.95 or later is required; install it from https://rustup.rs"
}

# Builds cargo-deny once, into the target directory. It runs so briefly that optimising it would not pay.
need_cargo_deny() {
    local tools
    tools=$(target_dir)/tools
    PATH=$PATH:$tools/bin
    have cargo-deny && return
    say "Installing cargo-deny into $tools"
    CARGO_TARGET_DIR=$tools/target cargo install cargo-deny --version 0.20.2 --locked --debug --quiet --root "$tools"
    rm -rf "$tools/target"
}

# bindgen needs libclang itself; libclang-cpp, which other LLVM tools install, does not count.
have_libclang() {
    [ -n "$(find /usr/lib /usr/lib64 /usr/local/lib ${LIBCLANG_PATH:+"$LIBCLANG_PATH"} \
        \( -name 'libclang.so*' -o -name 'libclang-[0-9]*.so*' \) -print -quit 2>/dev/null)" ]
}

# Succeeds if a program links against the RocksDB in LIB_DIR and runs.
rocksdb_works() { # LIB_DIR
    local probe status=0
    probe=$(mktemp -d)
    c++ -x c++ - -o "$probe/probe" -L"$1" -Wl,-rpath,"$1" -lrocksdb <<'END' && "$probe/probe" || status=1
extern "C" void *rocksdb_options_create();
int main() { return rocksdb_options_create() == nullptr; }
END
    rm -rf "$probe"
    return $status
}

install_conda() { # PREFIX PACKAGE...
    local installer
    for installer in micromamba mamba conda; do
        have $installer || continue
        say "Installing ${*:2} from conda-forge into $1"
        $installer create -y -p "$1" --override-channels -c conda-forge "${@:2}" >/dev/null && return
        rm -rf "$1"
    done
    return 1
}

# Installs the programs of the s3-applications suite into the directory $applications. Returns 1 if there is no installer.
install_applications() {
    applications=${XDG_CACHE_HOME:-$HOME/.cache}/shoal/s3-applications
    [ ! -e "$applications/bin/terraform" ] || return 0
    if ! have micromamba && ! have mamba && ! have conda; then return 1; fi
    install_conda "$applications" terraform=1.15 opentofu=1.11 terraform-provider-aws=6.46 minio-client=2025.08 \
        minio-server=2025.01 caddy=2.11 || fail "cannot install the applications from conda-forge"
}

# Installs Ansible and boto3 into the virtual environment $applications/venv.
need_ansible() {
    [ ! -x "$applications/venv/bin/ansible-community" ] || return 0
    python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
    say "Installing Ansible into $applications/venv"
    python3 -m venv "$applications/venv"
    "$applications/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile ansible==12.3.0 boto3
}

# Exports ROCKSDB_LIB_DIR if a prebuilt library works. Otherwise librocksdb-sys compiles its own copy.
select_rocksdb() {
    local version prefix compile=${ROCKSDB_COMPILE:-}
    # These are the values that librocksdb-sys accepts.
    if [[ ${compile,,} == @(1|true) ]]; then
        unset ROCKSDB_LIB_DIR
        return
    fi
    if [ -n "${ROCKSDB_LIB_DIR:-}" ]; then
        ROCKSDB_LIB_DIR=$(user_path -ms -- "$ROCKSDB_LIB_DIR")
        rocksdb_works "$ROCKSDB_LIB_DIR" || fail "cannot use the RocksDB in $ROCKSDB_LIB_DIR; correct or unset ROCKSDB_LIB_DIR"
        return
    fi
    unset ROCKSDB_LIB_DIR
    version=$(sed -n '/^name = "librocksdb-sys"$/ { n; s/^version = ".*+\(.*\)"$/\1/p }' Cargo.lock)
    [ -n "$version" ] || fail "cannot find the RocksDB version in Cargo.lock"
    prefix=${XDG_CACHE_HOME:-$HOME/.cache}/shoal/rocksdb-$version
    if { [ -e "$prefix/lib/librocksdb.so" ] || install_conda "$prefix" "rocksdb=$version"; } && rocksdb_works "$prefix/lib"; then
        export ROCKSDB_LIB_DIR=$prefix/lib
        echo "Using a prebuilt RocksDB: ROCKSDB_LIB_DIR=$ROCKSDB_LIB_DIR"
    else
        echo "No usable prebuilt RocksDB, so it is compiled from source. A first build is slow."
    fi
}

# Installs the build tools, and selects the profile of run_cargo.
prepare_build() { # PROFILE
    profile=$1
    # Incremental compilation slows a first build down. `edit` turns it on, for the builds that follow a change.
    export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
    need_cargo
    need_programs c++:g++ make:make
    have_libclang || install_packages libclang-dev clang
    select_rocksdb
    # Seed AWS-LC from the operating system. Measuring CPU jitter would delay every process that a test starts.
    # jemalloc's build reads EXTRA_CFLAGS. It otherwise optimises fully and generates debug information.
    if [[ $profile == @(dev|checked) ]]; then export AWS_LC_SYS_NO_JITTER_ENTROPY=1 EXTRA_CFLAGS="-g0 -O1"; fi
}

# Cargo derives the features of dependencies from the selected packages, so every call selects them all.
run_cargo() { # SUBCOMMAND [ARGUMENT...]
    cargo "$1" --profile "$profile" --workspace --locked "${@:2}"
}

# Builds what the demo, the local network and the experiments run, and sets bin to its directory.
build_demo() {
    prepare_build dev
    say "Building"
    run_cargo build --no-default-features --bin shoald --bin shoal --bin testnet
    bin=$(bin_dir dev)
}

# Prints the N-th value of a field of testnet.json, which describes the network in $net.
# shellcheck disable=SC2154
field() { sed -n "s/.*\"$1\": \"\(.*\)\".*/\1/p" "$net/testnet.json" | sed -n "$2p"; }
address() { sed -n "/\"name\": \"$1\"/,/\"http\"/s/.*\"http\": \"\(.*\)\".*/\1/p" "$net/testnet.json"; } # PEER

# Stops the network in $net, and deletes the temporary directory that holds it.
remove_network() { # DIRECTORY
    "$bin/testnet" down --dir "$net" >/dev/null 2>&1 || true
    rm -rf "$1"
}

# Succeeds if a program exists and is newer than its sources, which cargo lists beside it.
is_current() { # PROGRAM
    local inputs source
    [[ -x $1 && -s $1.d ]] || return 1
    # shellcheck disable=SC2162 # The list escapes spaces with backslashes.
    read -a inputs <"$1.d"
    for source in "${inputs[@]:1}" Cargo.lock Cargo.toml; do
        # Another checkout may share the target directory.
        [[ $source != /* || $source == @("$PWD"|"${1%/*}")/* ]] || return 1
        [[ -e $source && ! $source -nt $1 ]] || return 1
    done
}

# Sets bin to the optimised build if it is current, and otherwise to the demo's.
select_build() {
    need_cargo
    bin=$(bin_dir release)
    if is_current "$bin/shoald" && is_current "$bin/shoal"; then return; fi
    [ ! -e "$bin/shoald" ] || echo "The optimised build is out of date, so the demo's is used. ./testnet/tools/build updates it."
    build_demo
}

# Unpacks a release, so that cargo can build it beside today's build and reuse the dependencies that they share.
unpack_release() { # COMMIT DIRECTORY
    git archive "$1" | tar -x -C "$2"
    sed -i '/^\[profile\./,$d' "$2/Cargo.toml"
    sed -n '/^\[profile\./,$p' Cargo.toml >>"$2/Cargo.toml"
    # A wrapper's path is part of cargo's file names, so this one keeps the release's crates apart from today's.
    printf '#!/bin/sh\nexec "$@"\n' >"$2/wrapper"
    chmod +x "$2/wrapper"
    export RUSTC_WORKSPACE_WRAPPER=$2/wrapper CARGO_INCREMENTAL=0
}

bin_dir() { # PROFILE
    echo "$(target_dir)/${1/#dev/debug}"
}

target_dir() {
    cargo metadata --format-version 1 --no-deps --locked | sed 's/.*"target_directory":"\([^"]*\)".*/\1/'
}
