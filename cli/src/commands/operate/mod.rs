//! The commands that the help lists under "Run the cluster".

pub(crate) mod alert;
pub(crate) mod cluster;
pub(crate) mod doctor;
pub(crate) mod fsck;
pub(crate) mod queue;
pub(crate) mod repair;
pub(crate) mod top;
