//! State machines that upload and download one object, with quorums, failover, hedging and
//! ordering.
//!
//! They know nothing about placement: the caller supplies each block's candidate peers and performs
//! the I/O. It also keeps an upload's block data until `BlockDone`.
//!
//! A *hedge* repeats a slow request at another peer. A *pass* is one attempt to read a block from each of its
//! candidates. A *stray* holder has the block but is not in its candidate list.

mod candidate;
mod download;
mod fetch;
mod forward;
mod gather;
mod latency;
mod margin;
mod recent;
mod replicas;
mod requests;
mod route;
mod uplink;
mod upload;
mod wait;
mod window;

pub use candidate::{Candidate, ZoneIndex};
pub use download::{Download, DownloadConfig, DownloadInput, DownloadOutput, fault_of};
pub use forward::{ForwardJob, ForwardPolicy};
pub use gather::{Gather, GatherStep};
pub use latency::LatencyTracker;
pub use margin::Margin;
pub use route::{Departure, Gateway, Routes, SlowReplicas};
pub use uplink::{OpenWrite, Uplink};
pub use upload::{Upload, UploadConfig, UploadInput, UploadOutput};
pub use wait::NeededWrite;
pub use window::window_bytes;

#[cfg(test)]
mod download_model_test;
#[cfg(test)]
mod download_test;
#[cfg(test)]
mod latency_test;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod uplink_test;
#[cfg(test)]
mod upload_model_test;
#[cfg(test)]
mod upload_test;
