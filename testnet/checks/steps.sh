# The steps of testnet/test. The function step_NAME runs a step, and returns 77 if this system cannot run all of it.
# If parts_NAME exists, it lists the step's parts. Each part then runs alone, as NAME:PART, and has its own result.
# shellcheck shell=bash disable=SC2034,SC2154

basic_steps=(build tests simulation)
ci_steps=(format shellcheck ruff mypy eslint alerts links clippy api_types process_tests scenarios surfaces)
extended_steps=(long_tests sha_lanes more_scenarios more_simulation bugs manual browser commands s3 webdav davfs2 mount two_way acme https findings friends swarm experiments)
full_steps=(releases upgrade deny rustdoc models fuzz ipfs install home applications oidc hundred)

steps_without_binaries=(format shellcheck ruff mypy eslint alerts links clippy sha_lanes releases deny rustdoc fuzz)

# These lanes run at once. Their steps mostly wait for daemons. More lanes would starve healthy peers until they appear dead.
# Each step of --ci keeps two cores busy, so they share a lane. Side by side, the heartbeats of their peers leave little time for the tests.
lanes=(
    "tests process_tests api_types scenarios surfaces long_tests findings swarm webdav davfs2 mount acme install ipfs oidc"
    "browser commands s3 more_scenarios https upgrade home friends applications"
    "more_scenarios two_way manual s3 mount webdav davfs2 acme https findings friends swarm"
)
# These steps only compute and have no timeouts of their own. They run at the lowest priority, so that they cannot starve the others.
computing_steps=(
    long_tests:{cli_sync,sim-tests,protocol-tests,protocol_{metadata,blocks,federation,base}} tests:sim-tests
    clippy fuzz simulation more_simulation bugs sha_lanes models rustdoc deny eslint mypy ruff shellcheck format links alerts
)
# These steps may have to compile every dependency, so they have the longest deadline.
compiling_steps=(build releases clippy sha_lanes rustdoc deny fuzz)
# These steps need an idle machine, so they run last.
lone_steps=(process_tests:parsers more_scenarios:backlog experiments hundred)

# Replication, work stealing and federation.
basic_scenarios=(heal thieves catalogs)
extended_scenarios=(crash leader search https users folders watch-crashes monitoring erasure rolling-restart survivor restore witness remote-contents)

# The only earlier release that runs beside this build.
last_release=10feefb3

# ---- Linters

step_format() { cargo fmt --all --check; }

step_shellcheck() {
    shellcheck --external-sources .ci/run testnet/{build-book,demo,local,test,checks/{*.sh,install,links}}
    shellcheck --external-sources testnet/{browser/run,e2e/ipfs/run,fuzz/run,manual/{check,run-stage,*.sh}}
    shellcheck --external-sources testnet/tools/{arm64,build,build-release,edit,lib.sh,source-times,without-sha}
    shellcheck --external-sources node/deploy/{package,docker/entrypoint,debian/{postinst,prerm,postrm}}
}

step_ruff() { "$ruff" check --no-cache --line-length 120 testnet testnet/experiments; }

# The other Python files are tests.
step_mypy() {
    "$mypy" --strict --cache-dir /dev/null --follow-imports=silent --untyped-calls-exclude=machines \
        testnet/e2e/{run.py,bench,experiments,harness,limits} testnet/{experiments,manual}
}

# Runs Prettier, ESLint and TypeScript.
parts_eslint() { echo browser e2e/ipfs e2e/s3/javascript; }
step_eslint() { npm --prefix "testnet/$1" run --silent check; }

# The console's types must be those of this build's API, which step_eslint then checks the console against.
step_api_types() { CONSOLE_BIN_DIR=$bin node testnet/browser/support/api-types.js; }

step_alerts() {
    # The configurations name a token and a certificate, which an operator puts beside them.
    cp -r node/deploy/{prometheus,docker} "$logs"
    mkdir "$logs/docker/metrics"
    touch "$logs"/{prometheus/shoal-{token,ca.pem},docker/metrics/token}
    promtool check config "$logs"/{prometheus,docker}/prometheus.yml
    promtool test rules node/deploy/prometheus/alerts_test.yml
}

step_links() { testnet/checks/links; }

# Clippy also checks the code that the build leaves out, except the lines that select jemalloc, which only --full checks.
step_clippy() { run_cargo clippy --all-targets "${features[@]}" --features shoal-testnet/suites,protocol-base/sha-lanes -- -D warnings; }

step_rustdoc() { RUSTDOCFLAGS="-D warnings" run_cargo doc --no-deps --quiet; }

step_deny() {
    need_cargo_deny
    cargo deny --locked check bans licenses sources
    # Fetching advisories would make the result depend on the network and the date.
    if compgen -G "${CARGO_HOME:-$HOME/.cargo}/advisory-dbs/*/crates" >/dev/null; then
        cargo deny --locked check --disable-fetch advisories
    else
        echo "Note: advisories were not checked. To include them, first run: cargo deny fetch db"
    fi
}

# ---- Builds

# Reads cargo's messages, and prints the name, manifest and path of each test binary.
test_binaries() {
    sed -nE 's/.*"manifest_path":"([^"]+)".*"name":"([^"]+)","src_path".*"test":true\},"features".*"executable":"([^"]+)".*/\2\t\1\t\3/p'
}

# With one job per core, cargo starts the largest test binary last and compiles it alone.
step_build() {
    local options=(--jobs "${CARGO_BUILD_JOBS:-$(($(nproc) + 1))}" --message-format json-render-diagnostics)
    run_cargo build --bins --tests "${features[@]}" "${options[@]}" | test_binaries >"$logs/workspace-tests"
    : >"$logs/simulator-tests"
    if [ "$simulator_profile" != "$profile" ]; then
        cargo build --profile "$simulator_profile" --locked --package testnet-sim --bins --test sim-tests "${options[@]}" |
            test_binaries >"$logs/simulator-tests"
    fi
    # Of two binaries with one name, this keeps the first.
    sort --stable --unique --key 1,1 "$logs"/{simulator,workspace}-tests >"$logs/test-binaries"
    [ -s "$logs/test-binaries" ] || fail "cargo reported no test binary"
}

step_releases() { testnet/tools/build-release $last_release shoald shoal >"$logs/release"; }

# Passes the result of the releases step to the current one.
export_releases() {
    [ -s "$logs/release" ] || return 0
    local directory
    directory=$(<"$logs/release")
    export SHOAL_RELEASED=${SHOAL_RELEASED:-$directory/shoald} SHOAL_RELEASED_CLIENT=$directory/shoal
}

# ---- Rust tests

# Selects the further sizes and seeds of the browser and Rust tests.
export_size() { if $full; then export SHOAL_FULL=1; fi; }

# Runs a test binary as cargo would. Cargo itself would wait for clippy's lock on the target directory.
# Most tests of daemons wait more than they compute, so there are more threads than cores.
rust_tests() { # BINARY_NAME TEST_ARGUMENT...
    local manifest binary
    IFS=$'\t' read -r _ manifest binary < <(grep -P "^\Q$1\E\t" "$logs/test-binaries")
    cd "$(dirname "$manifest")" || return
    export_size
    CARGO_MANIFEST_DIR=$PWD RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 2))} "$binary" "${@:2}"
}

list_rust_tests() { rust_tests "$@" --list --format terse | sed 's/: test$//'; } # BINARY_NAME TEST_ARGUMENT...

# Lists the tests beside the step's log, so that unfinished_tests can name those that hang, and then runs them.
run_rust_tests() { # BINARY_NAME TEST_ARGUMENT...
    list_rust_tests "$@" >"${TESTNET_STEP_LOG%.log}.tests"
    rust_tests "$@"
}

# Prints the test binaries in which the arguments select a test.
binaries_with() { # TEST_ARGUMENT...
    local name listed
    while read -r name _; do
        listed=$(list_rust_tests "$name" "$@") || fail "cannot list the tests of $name"
        [ -z "$listed" ] || echo "$name"
    done <"$logs/test-binaries"
}

# One group of tests with real daemons for each interface: the HTTP API, S3, WebDAV, the IPFS gateway, websites, links,
# the console's sessions and the CLI. The step process_tests runs the others.
interface_tests=(api::{objects,s3,dav::files,gateway,websites,visitors,sessions}:: daemon::login::)

parts_tests() { binaries_with | grep -vx cli-tests; }
step_tests() {
    if [ "$1" = node-tests ]; then run_rust_tests "$1" "${interface_tests[@]}"; else run_rust_tests "$1"; fi
}

# These tests wait for parsers, which a daemon runs at the lowest priority. The other lanes would starve them.
parser_tests=(api::{best_search,content_search,thumbnails}:: daemon::{content_search,extraction,search}::)

# The scenarios have unit tests of their own, which the default build leaves out.
parts_process_tests() { echo node-tests cli-tests shoal_testnet parsers; }
step_process_tests() {
    if [ "$1" = parsers ]; then
        run_rust_tests node-tests "${parser_tests[@]}"
    else
        run_rust_tests "$1" "${interface_tests[@]/#/--skip=}" "${parser_tests[@]/#/--skip=}"
    fi
}

# A test is ignored if it is long or needs another program.
long_tests=(--ignored --skip full_only_)
parts_long_tests() { binaries_with "${long_tests[@]}"; }
step_long_tests() { run_rust_tests "$1" "${long_tests[@]}"; }

# Tests the vector hashing without rebuilding the crates that use it. The first three packages select the dependencies' features.
step_sha_lanes() {
    cargo test --profile "$profile" --locked -p shoal-workspace -p node -p cli -p protocol-base "${features[@]}" \
        --features protocol-base/sha-lanes --lib sha256 | tee "$logs/lanes"
    grep -q '^test sha256::.* ok$' "$logs/lanes"
}

# ---- Process scenarios

parts_scenarios() { echo "${basic_scenarios[@]}"; }
step_scenarios() {
    export_releases
    "$bin/testnet" chaos --allow-skips --only "$1" | tee "$logs/scenario-$1"
    ! grep -q '^SKIPPED ' "$logs/scenario-$1" || return 77
}

parts_more_scenarios() {
    $full || { echo "${extended_scenarios[@]}" && return; }
    "$bin/testnet" chaos --list | cut -d ' ' -f 1 | grep -vxFf <(printf '%s\n' "${basic_scenarios[@]}")
}
step_more_scenarios() { step_scenarios "$1"; }

# ---- Simulations

sim() { "$simulator" "$@"; }

# A part is SCENARIO:FIRST-LAST, with a range of seeds.
parts_simulation() { echo {storage,erasure,faults,meta,texts,catalogs}:1-1; }
step_simulation() {
    local range=${1#*:}
    sim --scenario "${1%:*}" --seed "${range%-*}" --count $((${range#*-} - ${range%-*} + 1))
}

# Splits the seeds after the first into parts of 25.
seed_ranges() { # SCENARIO LAST
    local first
    for ((first = 2; first <= $2; first += 25)); do echo "$1:$first-$((first + 24 < $2 ? first + 24 : $2))"; done
}

parts_more_simulation() {
    local scenario
    for scenario in storage erasure faults meta; do seed_ranges $scenario "$seeds"; done
    seed_ranges texts $(((seeds + 4) / 5))
    # These seeds run several clusters each and take five times as long.
    seed_ranges catalogs $(((seeds + 9) / 10))
    echo determinism
}

step_more_simulation() {
    [ "$1" = determinism ] || { step_simulation "$1"; return; }
    echo "One seed must give the same output in two processes:"
    sim --seed 7 | tee "$logs/once" | grep digest
    sim --seed 7 | cmp - "$logs/once"
}

parts_bugs() { awk '/^[a-z]/ { print $1 }' testnet/checks/bugs.txt; }
step_bugs() {
    local scenario seed
    read -r _ scenario seed < <(grep "^$1 " testnet/checks/bugs.txt)
    local plant=(sim --scenario "$scenario" --seed "$seed" --count 300 --plant "$1")
    "${plant[@]}" | tee "$logs/bug-$1"
    # The oracle must also find a bug that an invariant stops first.
    if grep -q '^found .* by the invariant' "$logs/bug-$1"; then "${plant[@]}" --unguarded | tee "$logs/bug-$1"; fi
    grep -q "^found at seed $seed," "$logs/bug-$1" ||
        echo "Note: $(tail -n 1 "$logs/bug-$1"). Write that seed in testnet/checks/bugs.txt."
}

parts_models() {
    echo overlay placement
    binaries_with --ignored full_only_
}
step_models() {
    if [[ $1 == @(overlay|placement) ]]; then sim --scenario "$1"; else run_rust_tests "$1" --ignored full_only_; fi
}

# The time limit per input is generous, because this step runs at the lowest priority.
step_fuzz() {
    CARGO_TARGET_DIR=$target CARGO_PROFILE_RELEASE_OPT_LEVEL=1 testnet/fuzz/run all 3 -timeout=20 -verbosity=0 -print_funcs=0
}

# ---- Other programs

e2e() { # SUITE [ARGUMENT...]
    local python=python3 size=()
    [[ $1 != @(s3-clients|s3-memory|off-site) ]] || python=$boto3_python
    if $full; then size=(--full); fi
    "$python" testnet/e2e/run.py "$1" "$bin" "${@:2}" "${size[@]}"
}

# One short pass over each way in which people reach their files. The extended steps run the whole suites.
parts_surfaces() { echo friends browser terminal commands s3 webdav two_way mount; }
step_surfaces() {
    case $1 in
        friends) e2e machines behind_routers ;;
        browser) testnet/browser/run "$bin" family.spec.js ;;
        terminal)
            # On a nearly full disk, `doctor` would add a warning to the expected output.
            if [ "$(df --output=avail -BG /dev/shm | tr -dc 0-9)" -ge 4 ]; then export TMPDIR=/dev/shm; fi
            e2e terminal
            ;;
        commands) e2e commands git_repository three_verbs guards check completion undo bad_night repair ;;
        s3) e2e s3-clients rclone ;;
        webdav) e2e webdav rclone ;;
        two_way) e2e two-way native_bucket both_edit stale_laptop ;;
        mount) e2e mount content visibility ;;
    esac
}

step_manual() { testnet/manual/check "$bin"; }

step_install() { testnet/checks/install "$bin"; }

step_browser() {
    export_size
    testnet/browser/run "$bin"
}

step_ipfs() { testnet/e2e/ipfs/run "$bin"; }

step_oidc() { e2e oidc; }

parts_s3() { echo s3-clients s3-javascript s3-memory s3-restore off-site; }
step_s3() { e2e "$1"; }

step_webdav() { e2e webdav litmus rclone; }

step_davfs2() {
    can_mount_fuse || { echo "Mounting needs root and /dev/fuse."; return 77; }
    local editors=(vim)
    if $full; then editors+=(libreoffice); fi
    e2e webdav davfs2 "${editors[@]}"
}

step_mount() { e2e mount; }

step_commands() { e2e commands; }

step_two_way() { e2e two-way; }

step_acme() { e2e machines acme; }

step_https() { e2e machines https alert_delivery; }

step_findings() { e2e machines findings; }

step_upgrade() {
    export_releases
    e2e machines upgrade
    e2e swarm upgrade
}

step_swarm() { e2e swarm night overlay; }

step_experiments() { e2e experiments; }

step_hundred() { e2e swarm hundred thirty_readers; }

step_home() { e2e machines home alerts_arrive; }

step_friends() {
    export_releases
    e2e machines friends two_homes links relays discovery returns mirrors
}

step_applications() {
    $has_applications || { echo "The programs come from conda-forge, which needs micromamba, mamba or conda."; return 77; }
    PATH=$applications/venv/bin:$applications/bin:$PATH e2e s3-applications --providers "$applications/plugins"
}
