//! `shoal`, the command-line client. It calls a peer's HTTP API and verifies the content it receives.
//!
//! This crate is the command layer. `args` defines the command line, `paths` resolves remote paths,
//! and `commands` runs each command on the crates below. `render` has the layouts that several commands
//! share, and `common` their shared requests and questions.

mod args;
mod commands;
mod common;
mod paths;
mod render;

use std::process::ExitCode;

use clap::error::ErrorKind;
use cli_base::failure::Failure;
use cli_base::output;
use protocol_base::{Fault, Kind, sha256};

use crate::args::{Action, Command, parse};

// glibc would keep the memory of a large first sync for as long as a watch runs. It would also
// return each transfer buffer to the kernel at once. The options are in allocator.c.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Threads for network I/O. Hashing and file I/O use the blocking threads.
const WORKER_THREADS: usize = 2;
/// Threads for hashing and file I/O. Each of up to 64 sync jobs can hold one while it needs another.
const BLOCKING_THREADS_MAX: usize = 160;
/// The clap error for a missing subcommand, which prints the help.
const SHOWS_HELP: ErrorKind = ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
/// Lets tests count the passes over the data.
const HASHED_BYTES_VARIABLE: &str = "SHOAL_TEST_HASHED_BYTES";

fn main() -> ExitCode {
    let argv: Vec<_> = std::env::args_os().collect();
    let is_completion = std::env::var_os(commands::setup::completions::VARIABLE).is_some();
    output::set_json_errors(
        argv.iter().take_while(|word| *word != "--").any(|word| word == "--json"),
    );
    let parsed = match parse::parse(&argv) {
        Ok(cli) => Ok(cli),
        Err(_) if is_completion => Err(Fault::new(Kind::Invalid, "the line is unfinished")),
        // Help and version are printed as they are.
        Err(error) if error.exit_code() == 0 || error.kind() == SHOWS_HELP => error.exit(),
        Err(error) => Err(Fault::new(Kind::Invalid, parse::usage_message(&error, &argv))),
    };
    let mut handles_signals = false;
    if let Ok(cli) = &parsed {
        output::set_shows_ids(cli.common.shows_ids);
        let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        for warning in parse::misspelled_variables(&variables.collect::<Vec<_>>()) {
            output::warning(&warning);
        }
        handles_signals = matches!(&cli.action, Action::Remote(command) if matches!(**command, Command::Lock(_) | Command::Mount(_)));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            output::fault(&Fault::new(Kind::Internal, format!("cannot start threads: {error}")));
            return ExitCode::from(Kind::Internal.exit_status());
        }
    };
    let command = async {
        match &parsed {
            _ if is_completion => Box::pin(commands::setup::completions::paths()).await,
            Ok(cli) => commands::run(cli).await,
            Err(usage) => Err(usage.clone().into()),
        }
    };
    let result = runtime.block_on(async {
        tokio::select! {
            biased; // a finished command beats a simultaneous Ctrl-C
            result = command => Some(result),
            // Dropping the command cancels it and cleans up its unfinished work. `shoal lock`
            // forwards the signal to its child, and `shoal mount` first sends its changes.
            () = interruption(), if !handles_signals => None,
        }
    });
    // Do not wait for a thread that is blocked on standard input.
    runtime.shutdown_background();
    output::Progress::finish_all();
    if std::env::var_os(HASHED_BYTES_VARIABLE).is_some() {
        let (all, in_lanes) = (sha256::hashed_bytes(), sha256::lane_bytes());
        output::warning(&format!("hashed {all} bytes, of which {in_lanes} in shared lanes"));
    }
    match result {
        Some(Ok(())) => ExitCode::SUCCESS,
        Some(Err(failure)) => {
            if let Failure::Error(fault) = &failure {
                output::fault(fault);
            }
            ExitCode::from(failure.exit_status())
        }
        None => ExitCode::from(common::operation::INTERRUPTED),
    }
}

/// Waits for Ctrl-C. The first one during a folder operation is for the cluster, which the command asks to stop.
async fn interruption() {
    drop(tokio::signal::ctrl_c().await);
    if common::operation::interrupt() {
        drop(tokio::signal::ctrl_c().await);
    }
}
