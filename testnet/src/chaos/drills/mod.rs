//! The procedures of the operations and recovery guides, run with the commands that they document.

pub(super) mod disaster;
pub(super) mod encryption;
pub(super) mod lost_objects;
pub(super) mod reconfigure;
pub(super) mod resync;
mod site;
pub(super) mod system_disks;
pub(super) mod upgrade_data;

use std::path::PathBuf;

use super::context::Ctx;

/// Returns the daemon that `SHOAL_RELEASED` names. Without one, the scenario is skipped.
fn released_or_skip(ctx: &Ctx) -> anyhow::Result<Option<PathBuf>> {
    let released = std::env::var_os("SHOAL_RELEASED").map(std::path::absolute).transpose()?;
    if released.is_none() {
        ctx.skip(
            "SHOAL_RELEASED names no released shoald; ./testnet/tools/build-release builds one",
        );
    }
    Ok(released)
}
