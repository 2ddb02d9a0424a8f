//! The requests that members send each other. Each is a [`Call`](protocol_base::wire::Call), and names its response.
//!
//! `basic` has those with their own type on the wire, and `extensions` the later ones. The requests about
//! followed folders are in `node_peer::follow`, beside the state that they return.

mod basic;
mod extensions;

pub use basic::{
    Claim, CompareInventory, DistributeFragments, GetBlock, GetBlocks, GetRepairStatus, HasBlocks,
    Held, MeasureBlock, PutBlock, PutBlocks, RaftCall, Referenced, Release, Released,
};
pub use extensions::{
    AlertOutcome, CopyCatalog, ExchangeTexts, GetConversionSpace, GetExtent, GetOfflinePeer,
    GetStats, ResetDiskErrors, SpaceReport, TestAlert, number_argument,
};
