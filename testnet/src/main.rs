//! The `testnet` command.

mod args;
#[cfg(feature = "fault-tests")]
mod suites;

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    let args = args::Args::parse();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&anyhow::Error::from(error)),
    };
    match args.run(&runtime) {
        Ok(code) => code,
        Err(error) => fail(&error),
    }
}

#[expect(clippy::print_stderr, reason = "reports the command's error")]
fn fail(error: &anyhow::Error) -> ExitCode {
    eprintln!("testnet: {error:#}");
    ExitCode::FAILURE
}
