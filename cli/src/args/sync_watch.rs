//! Options of `shoal sync --watch`.

use std::time::Duration;

use clap::Args;
use cli_base::value;

const SETTLE_MIN: Duration = Duration::from_millis(10);
const SETTLE_MAX: Duration = Duration::from_secs(3600);

#[derive(Debug, Args)]
pub(crate) struct ContinuousArgs {
    /// Keep running, and sync each change as it happens. In a one-way sync, --max-delete then applies per hour
    #[arg(long, conflicts_with_all = ["dry_run", "trust_source"])]
    pub(crate) watch: bool,
    /// With --watch, upload a file once it has not changed for this long, 10ms to 1h
    #[arg(long, value_name = "DURATION", default_value = "500ms", requires = "watch", value_parser = settle)]
    pub(crate) settle: Duration,
    /// Read local files even if their size, times and inode are unchanged. Always on without --watch or --two-way
    #[arg(long)]
    pub(crate) checksum: bool,
}

fn settle(text: &str) -> Result<Duration, String> {
    let time = value::duration(text)?;
    if !(SETTLE_MIN..=SETTLE_MAX).contains(&time) {
        return Err("expected 10ms to 1h".to_owned());
    }
    Ok(time)
}
