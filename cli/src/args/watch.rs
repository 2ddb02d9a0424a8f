//! The arguments of `shoal watch`.

use clap::Args;
use cli_base::target::BucketPrefix;

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Bucket and key prefix to watch
    #[arg(value_name = "BUCKET[/PREFIX]")]
    pub(crate) location: BucketPrefix,
    /// Continue from a cursor that an earlier run printed with --json
    #[arg(long, value_name = "CURSOR")]
    pub(crate) cursor: Option<String>,
}
