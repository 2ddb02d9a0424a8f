//! Arguments of the `shoal bucket` commands for the settings that S3 also has.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand, ValueEnum, value_parser};
use cli_base::target::BucketPrefix;
use cli_base::value::identifier;

use super::webhook::NotificationCommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SettingCommand {
    /// Show, enable or suspend S3 versioning
    #[command(subcommand, after_help = "Example: shoal bucket versioning enable photos")]
    Versioning(VersioningCommand),
    /// Manage the rules that expire objects
    #[command(subcommand, after_help = "Example: shoal bucket lifecycle show photos")]
    Lifecycle(LifecycleCommand),
    /// Manage the rules that let web pages of other origins use the S3 API and the website
    #[command(subcommand, after_help = "Example: shoal bucket cors show photos")]
    Cors(CorsCommand),
    /// Manage object lock and the default retention
    #[command(subcommand, after_help = "Example: shoal bucket object-lock show ledgers")]
    ObjectLock(ObjectLockCommand),
    /// Manage the policy that allows or denies access
    #[command(subcommand, after_help = "Example: shoal bucket policy show photos")]
    Policy(PolicyCommand),
    /// Guard a bucket against becoming public
    #[command(subcommand, after_help = "Example: shoal bucket public-access-block enable photos")]
    PublicAccessBlock(BlockCommand),
    /// Serve a bucket's public objects as a website
    #[command(subcommand, after_help = "Example: shoal bucket website enable blog")]
    Website(WebsiteCommand),
    /// Manage the rules that send a bucket's events to webhooks
    #[command(subcommand, after_help = "Example: shoal bucket notification show photos")]
    Notification(NotificationCommand),
}

#[derive(Debug, Args)]
pub(crate) struct Bucket {
    /// Bucket name
    #[arg(value_name = "BUCKET", value_parser = identifier)]
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct Document {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// JSON document, or - for standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Removal {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// Remove only what has this ID, or in a policy this Sid; can be repeated
    #[arg(long = "id", value_name = "ID")]
    pub(crate) ids: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum VersioningCommand {
    /// Print the versioning status
    #[command(after_help = "Example: shoal bucket versioning show photos")]
    Show(Bucket),
    /// Keep older versions, also after a delete
    #[command(after_help = "Example: shoal bucket versioning enable photos\n\n\
                      The bucket cannot return to the native or the unversioned mode.")]
    Enable(Bucket),
    /// Stop keeping new versions; existing ones stay
    #[command(after_help = "Example: shoal bucket versioning suspend photos")]
    Suspend(Bucket),
    /// Set the status from a document
    #[command(after_help = "Example: shoal bucket versioning set photos versioning.json")]
    Set(Document),
}

#[derive(Debug, Subcommand)]
pub(crate) enum LifecycleCommand {
    /// Print the rules
    #[command(after_help = "Example: shoal bucket lifecycle show photos > lifecycle.json")]
    Show(Bucket),
    /// Add a rule, which also applies to existing objects
    #[command(
        after_help = "Examples:\n  shoal bucket lifecycle add photos --prefix tmp/ --expire-days 30\n  \
                      shoal bucket lifecycle add photos --all --noncurrent-days 90 --abort-days 7"
    )]
    Add(NewLifecycleRule),
    /// Replace all rules
    #[command(after_help = "Example: shoal bucket lifecycle set photos lifecycle.json")]
    Set(Document),
    /// Remove all rules, or some
    #[command(after_help = "Example: shoal bucket lifecycle rm photos --id expire:tmp/")]
    Rm(Removal),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("scope").required(true)))]
#[command(group(ArgGroup::new("actions").required(true).multiple(true)))]
pub(crate) struct NewLifecycleRule {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// Apply to the keys that start with this text
    #[arg(long, value_name = "TEXT", group = "scope", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) prefix: Option<String>,
    /// Apply to the whole bucket
    #[arg(long, group = "scope")]
    all: bool,
    /// Delete objects this many days after they are written
    #[arg(long, value_name = "N", group = "actions", value_parser = value_parser!(i32).range(1..))]
    pub(crate) expire_days: Option<i32>,
    /// Remove older versions this many days after they are replaced
    #[arg(long, value_name = "N", group = "actions", value_parser = value_parser!(i32).range(1..))]
    pub(crate) noncurrent_days: Option<i32>,
    /// Abort multipart uploads this many days after they start
    #[arg(long, value_name = "N", group = "actions", value_parser = value_parser!(i32).range(1..))]
    pub(crate) abort_days: Option<i32>,
    /// Name of the rule [default: from its actions and prefix]
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) id: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CorsCommand {
    /// Print the rules
    #[command(after_help = "Example: shoal bucket cors show photos > cors.json")]
    Show(Bucket),
    /// Add a rule that allows any request header and exposes ETag
    #[command(
        after_help = "Example: shoal bucket cors add photos --origin https://app.example --method GET,PUT"
    )]
    Add(NewCorsRule),
    /// Replace all rules
    #[command(after_help = "Example: shoal bucket cors set photos cors.json")]
    Set(Document),
    /// Remove all rules, or some
    #[command(after_help = "Example: shoal bucket cors rm photos --id https://app.example")]
    Rm(Removal),
}

#[derive(Debug, Args)]
pub(crate) struct NewCorsRule {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// Origin to allow, with at most one `*`; it is also the rule's ID
    #[arg(long, value_name = "URL", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) origin: String,
    /// Methods to allow, separated by commas
    #[arg(
        long = "method",
        value_name = "METHODS",
        value_delimiter = ',',
        default_value = "GET,HEAD"
    )]
    pub(crate) methods: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ObjectLockCommand {
    /// Print the object lock configuration
    #[command(after_help = "Example: shoal bucket object-lock show ledgers")]
    Show(Bucket),
    /// Enable object lock, and optionally set the retention of new versions
    #[command(
        after_help = "Example: shoal bucket object-lock enable ledgers --mode governance --days 30\n\n\
                      Versioning must be enabled, and neither can be turned off afterwards. The bucket's owner can \
                      lift a governance retention. Nobody can lift a compliance retention, not even an administrator."
    )]
    Enable(NewLock),
    /// Enable object lock and replace the default retention from a document
    #[command(after_help = "Example: shoal bucket object-lock set ledgers lock.json")]
    Set(Document),
    /// Remove the default retention; object lock stays enabled, and versions keep their retention
    #[command(after_help = "Example: shoal bucket object-lock rm ledgers")]
    Rm(Bucket),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("period").requires("mode")))]
pub(crate) struct NewLock {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// Mode of the default retention
    #[arg(long, value_name = "MODE", requires = "period", ignore_case = true)]
    pub(crate) mode: Option<RetentionMode>,
    /// Its length in days
    #[arg(long, value_name = "N", group = "period", value_parser = value_parser!(i32).range(1..))]
    pub(crate) days: Option<i32>,
    /// Its length in years
    #[arg(long, value_name = "N", group = "period", value_parser = value_parser!(i32).range(1..))]
    pub(crate) years: Option<i32>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RetentionMode {
    Governance,
    Compliance,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Print the policy
    #[command(after_help = "Example: shoal bucket policy show photos > policy.json")]
    Show(Bucket),
    /// Add statements that open a folder to everyone or to one user
    #[command(after_help = "Examples:\n  shoal bucket policy allow photos/press/ --public\n  \
                      shoal bucket policy allow team/home/ann/ --user ann --write\n\n\
                      Only a restricted user is confined to their folder. Other users can read every bucket.")]
    Allow(Allowance),
    /// Replace the policy
    #[command(after_help = "Example: shoal bucket policy set photos policy.json")]
    Set(Document),
    /// Remove the policy, or some statements
    #[command(after_help = "Example: shoal bucket policy rm photos --id public-read:press/")]
    Rm(Removal),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("audience").required(true)))]
pub(crate) struct Allowance {
    /// Folder, or a whole bucket
    #[arg(value_name = "BUCKET[/PREFIX]")]
    pub(crate) folder: BucketPrefix,
    /// Let anyone download its objects over S3 and from the website, but not list them
    #[arg(long, group = "audience")]
    public: bool,
    /// Let this user list and download its objects and their versions
    #[arg(long, value_name = "NAME", group = "audience", value_parser = identifier)]
    pub(crate) user: Option<String>,
    /// Also let the user upload and delete
    #[arg(long, conflicts_with = "public")]
    pub(crate) write: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BlockCommand {
    /// Print the public access block
    #[command(after_help = "Example: shoal bucket public-access-block show photos")]
    Show(Bucket),
    /// Refuse publishing, public ACLs and public policies, and suspend existing ACLs and public statements
    #[command(after_help = "Example: shoal bucket public-access-block enable photos\n\n\
                      Objects that are already published stay published.")]
    Enable(Bucket),
    /// Replace the public access block
    #[command(after_help = "Example: shoal bucket public-access-block set photos block.json")]
    Set(Document),
    /// Remove the public access block, so that ACLs and public statements apply again
    #[command(after_help = "Example: shoal bucket public-access-block rm photos")]
    Rm(Bucket),
}

#[derive(Debug, Subcommand)]
pub(crate) enum WebsiteCommand {
    /// Print the website settings
    #[command(after_help = "Example: shoal bucket website show blog > website.json")]
    Show(Bucket),
    /// Serve the bucket as a website, or change its index or error page; redirects stay
    #[command(after_help = "Example: shoal bucket website enable blog --error 404.html\n\n\
                      Peers that run with --website serve it. It shows only public objects; see \
                      `shoal bucket policy allow`.")]
    Enable(Pages),
    /// Replace the website settings
    #[command(after_help = "Example: shoal bucket website set blog website.json")]
    Set(Document),
    /// Stop serving the website; its objects stay public
    #[command(after_help = "Example: shoal bucket website rm blog")]
    Rm(Bucket),
}

#[derive(Debug, Args)]
pub(crate) struct Pages {
    #[command(flatten)]
    pub(crate) bucket: Bucket,
    /// Name of the object that stands for its folder [default: unchanged, or index.html]
    #[arg(long, value_name = "NAME")]
    pub(crate) index: Option<String>,
    /// Object to send with status 404
    #[arg(long, value_name = "KEY")]
    pub(crate) error: Option<String>,
}
