//! Arguments of `shoal alert`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    /// Send alerts to an e-mail address, ntfy or a chat webhook
    #[command(after_help = "Examples:\n  shoal alert add https://ntfy.example/TOPIC\n  \
        shoal alert add 'smtp://USER:PASSWORD@mail.example?to=ann@example.com'")]
    Add {
        /// An http, https, smtp or smtps URL, or - to read it from standard input
        url: String,
        /// What the receiver expects; a heartbeat is a request every minute [default: by the URL]
        #[arg(long, value_parser = ["text", "slack", "discord", "heartbeat", "email"])]
        format: Option<String>,
        /// PEM file with the CA certificate to trust for the URL, instead of the system's roots
        #[arg(long, value_name = "FILE")]
        receiver_ca: Option<PathBuf>,
    },
    /// List the receivers, without their secrets
    #[command(after_help = "Example: shoal alert ls")]
    Ls,
    /// Remove a receiver
    #[command(after_help = "Example: shoal alert rm 42")]
    Rm {
        /// Id from `shoal alert ls`
        id: u64,
    },
    /// Send a test message from every machine
    #[command(after_help = "Example: shoal alert test")]
    Test {
        /// Id from `shoal alert ls` [default: every receiver]
        id: Option<u64>,
    },
}
