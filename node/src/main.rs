//! The entry point of `shoald`: parses the command line, sets up logging and runs the daemon or an
//! offline command.
//!
//! `daemon::run` starts and stops the drivers and the [`node_peer::Node`] above them.
#![expect(clippy::disallowed_methods, reason = "process setup runs outside Env")]

mod daemon;

use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use rustix::fs::Mode;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use node_api::config::{Config, Settings, Source, redact};

use daemon::log_targets::LogWriter;
use daemon::{args, data_dir, run, setup};

// jemalloc returns freed transfer buffers to the system, whereas the C library's allocator keeps
// them. Its options are in daemon/allocator.c.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Exit status of a usage error, shared with the client.
const USAGE: u8 = 2;

fn main() -> ExitCode {
    if let Some(status) = node_extract::run_if_child() {
        return status;
    }
    // Keep stored data private to this user.
    rustix::process::umask(Mode::from_raw_mode(0o077));
    let args = match args::Args::parse() {
        Ok(args) => args,
        Err(error) if error.use_stderr() => {
            print_error(error.to_string().trim_start_matches("error: ").trim_end());
            return ExitCode::from(USAGE);
        }
        Err(help) => help.exit(),
    };
    if let Some(written) = args.write_documentation() {
        return exit_status(written);
    }
    if let Some(request) = args.setup() {
        return exit_status(setup::run(&request));
    }
    if let Some(flags) = args.uninstall() {
        return exit_status(setup::uninstall::run(flags));
    }
    let installed_file = args.installed_file();
    let config_file = args.file().or(installed_file.as_ref()).map(PathBuf::as_path);
    let config = match args.config(config_file) {
        Ok(config) => config,
        Err(errors) => {
            errors.iter().for_each(|error| print_error(error));
            return ExitCode::from(USAGE);
        }
    };
    if args.prints_config() {
        return print_config(&config);
    }
    init_logging(&config.settings);
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    if let (Some(file), Some(Source::File)) = (config_file, config.sources.get("join")) {
        data_dir::warn_if_accessible(file, Mode::RWXO);
    }
    if args.extracts_text() {
        return exit_status(daemon::extraction::print_text(&config, config_file));
    }
    if let Some(request) = args.export() {
        return exit_status(daemon::export::run(&config, &request));
    }
    if installed_file.is_some()
        && let Err(error) = setup::installed::become_owner(&config.settings.data_dir)
    {
        return exit_status(Err(error));
    }
    if let Some(request) = args.block_move() {
        return exit_status(daemon::move_blocks::run(&config, &request));
    }
    if let Some(request) = args.disk_removal() {
        return exit_status(daemon::remove_disk::run(&config, &request));
    }
    if let Some(new_key_file) = args.key_rotation() {
        return exit_status(daemon::rotate_key::run(&config, new_key_file));
    }
    let runtime = match build_runtime() {
        Ok(runtime) => runtime,
        Err(fault) => {
            print_error(&format!("cannot start threads: {fault}"));
            return ExitCode::FAILURE;
        }
    };
    let index = daemon::restart::IndexWatch::new(&config.settings.data_dir);
    let outcome = match args.recovery() {
        Some(request) => runtime.block_on(daemon::recover::run(&config, &request)),
        None => runtime.block_on(run::run(config, config_file)),
    };
    runtime.shutdown_timeout(std::time::Duration::from_secs(2));
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(fault) => {
            print_error(&format!("{fault:#}"));
            index.restart_if_corrupt();
            ExitCode::FAILURE
        }
    }
}

/// Starts one worker for every two cores, unless `TOKIO_WORKER_THREADS` is set. Hashing and disk
/// calls have threads of their own, and spare workers would spend the cores on waking each other.
fn build_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads(cores.div_ceil(2));
    }
    node_drivers::env::start_timer_grid();
    builder.enable_all().build()
}

fn exit_status(outcome: anyhow::Result<()>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    print_error(&format!("{error:#}"));
    if error.is::<setup::InvalidSettings>() { ExitCode::from(USAGE) } else { ExitCode::FAILURE }
}

fn init_logging(settings: &Settings) {
    // Silence noisy libraries, unless the operator's filter names them:
    // - Kademlia warns every minute while a peer is alone, which is normal.
    // - Guests that exceed their request limits must not be able to fill the log.
    // - s3s logs every client error as an error, and signatures at the debug level.
    // - rustls warns of any client's malformed handshake.
    // - `raft_inner` logs an error for each message that arrives during a normal shutdown.
    let quiet = "s3s=off,libp2p_kad=error,libp2p_request_response=error,openraft=error,\
                 openraft::raft::raft_inner=off,rustls=off";
    let filter = format!("{quiet},{}", settings.log);
    // The filter was checked when the settings were read.
    let filter: Targets = daemon::log_targets::translate(&filter).parse().unwrap_or_default();
    let lines = tracing_subscriber::registry().with(filter);
    if settings.log_json {
        lines
            .with(tracing_subscriber::fmt::layer().json().with_writer(LogWriter::default()))
            .init();
    } else {
        let colour = std::io::IsTerminal::is_terminal(&std::io::stderr());
        lines
            .with(
                tracing_subscriber::fmt::layer()
                    .with_ansi(colour)
                    .with_writer(LogWriter::default()),
            )
            .init();
    }
}

#[expect(clippy::print_stderr, reason = "logging may not be set up yet")]
fn print_error(fault: &str) {
    eprintln!("shoald: {}", redact(fault));
}

fn print_config(config: &Config) -> ExitCode {
    for warning in &config.warnings {
        print_error(&format!("warning: {warning}"));
    }
    // Without the ticket, the printed file would create a new cluster instead of joining one.
    if config.settings.join.is_some() {
        print_error("warning: the output contains the join ticket; keep it private");
    }
    match writeln!(std::io::stdout(), "{}", config.describe()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            print_error(&format!("cannot write to standard output: {error}"));
            ExitCode::FAILURE
        }
        Ok(()) | Err(_) => ExitCode::SUCCESS,
    }
}
