//! Arguments of `shoal webhook` and `shoal bucket notification`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use cli_base::value::identifier;

use super::bucket_settings::{Bucket, Document, Removal};

#[derive(Debug, Subcommand)]
pub(crate) enum WebhookCommand {
    /// Define a webhook and print its signing secret, which is shown only once
    #[command(after_help = "Example: shoal webhook create indexer https://indexer.example/events")]
    Create {
        /// Webhook name
        #[arg(value_parser = identifier)]
        name: String,
        /// The http:// or https:// URL to post events to
        url: String,
        #[command(flatten)]
        options: WebhookOptions,
    },
    /// List webhooks; administrators also see their backlogs
    #[command(after_help = "Example: shoal webhook ls")]
    Ls,
    /// Change a webhook, which keeps its rules and its backlog
    #[command(after_help = "Example: shoal webhook set indexer --rotate-secret")]
    Set(WebhookChanges),
    /// Remove a webhook that no rule names and that has no backlog
    #[command(after_help = "Example: shoal webhook rm indexer")]
    Rm {
        /// Webhook name
        #[arg(value_parser = identifier)]
        name: String,
        /// Also remove the rules that name it, and discard its undelivered events
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct WebhookOptions {
    /// PEM file with the CA certificate to trust for the URL, instead of the system's roots
    #[arg(long, value_name = "FILE")]
    pub(crate) receiver_ca: Option<PathBuf>,
    /// File with the value of the Authorization header to send, such as `Bearer TOKEN`
    #[arg(long, value_name = "FILE")]
    pub(crate) authorization_file: Option<PathBuf>,
    /// Most events in one request, up to 100 [default for a new webhook: 1]
    #[arg(long, value_name = "N")]
    pub(crate) batch_size: Option<u32>,
    /// Most events that wait; later ones are dropped and reported [default for a new webhook: 1000000]
    #[arg(long, value_name = "N")]
    pub(crate) max_backlog: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct WebhookChanges {
    /// Webhook name
    #[arg(value_parser = identifier)]
    pub(crate) name: String,
    /// Post events to this URL, including those that wait
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<String>,
    #[command(flatten)]
    pub(crate) options: WebhookOptions,
    /// Trust the system's roots again
    #[arg(long, conflicts_with = "receiver_ca")]
    pub(crate) no_receiver_ca: bool,
    /// Stop sending an Authorization header
    #[arg(long, conflicts_with = "authorization_file")]
    pub(crate) no_authorization: bool,
    /// Replace the signing secret, and print the new one
    #[arg(long)]
    pub(crate) rotate_secret: bool,
    /// Set the count of dropped events to zero, which ends its warning
    #[arg(long)]
    pub(crate) reset_dropped: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NotificationCommand {
    /// Print the rules
    #[command(after_help = "Example: shoal bucket notification show photos > notification.json")]
    Show(Bucket),
    /// Add a rule that sends later changes to a webhook
    #[command(
        after_help = "Example: shoal bucket notification add photos --webhook indexer --event created --suffix .jpg"
    )]
    Add(NewNotificationRule),
    /// Replace all rules
    #[command(after_help = "Example: shoal bucket notification set photos notification.json")]
    Set(Document),
    /// Remove all rules, or some; earlier events are still delivered
    #[command(after_help = "Example: shoal bucket notification rm photos --id 'indexer:*.jpg'")]
    Rm(Removal),
}

#[derive(Debug, Args)]
pub(crate) struct NewNotificationRule {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// Webhook to send the events to; see `shoal webhook ls`
    #[arg(long, value_name = "NAME", value_parser = identifier)]
    pub(crate) webhook: String,
    /// Kinds of events, separated by commas
    #[arg(
        long = "event",
        value_name = "KINDS",
        value_delimiter = ',',
        default_value = "created,removed,expired"
    )]
    pub(crate) events: Vec<EventFamily>,
    /// Only for keys that start with this text
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) prefix: Option<String>,
    /// Only for keys that end with this text
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) suffix: Option<String>,
    /// Name of the rule [default: from its webhook, prefix and suffix]
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) id: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum EventFamily {
    Created,
    Removed,
    Expired,
    Tags,
    Acl,
}

impl EventFamily {
    pub(crate) const fn s3_name(self) -> &'static str {
        match self {
            Self::Created => "s3:ObjectCreated:*",
            Self::Removed => "s3:ObjectRemoved:*",
            Self::Expired => "s3:LifecycleExpiration:*",
            Self::Tags => "s3:ObjectTagging:*",
            Self::Acl => "s3:ObjectAcl:Put",
        }
    }
}
