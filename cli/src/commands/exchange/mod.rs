//! The commands that the help lists under "Publish and exchange".

pub(crate) mod car;
pub(crate) mod catalog;
pub(crate) mod follow;
pub(crate) mod freeze;
pub(crate) mod friend;
pub(crate) mod publish;
