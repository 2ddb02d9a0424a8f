//! The procedures of the operations and recovery guides, run with the commands that they document.

pub(super) mod disaster;
pub(super) mod encryption;
pub(super) mod lost_objects;
pub(super) mod older_cluster;
pub(super) mod reconfigure;
pub(super) mod resync;
mod site;
pub(super) mod upgrade_data;
