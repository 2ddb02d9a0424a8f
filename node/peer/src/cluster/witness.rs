//! Keeps a storage peer from starting as a witness.

use node_runtime::env::Env;
use node_services::meta::{Freshness, Meta};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Source, query};

/// Checks that this peer, whose store has `blocks` blocks, neither holds nor is assigned any.
pub(crate) async fn check_witness<E: Env>(meta: &Meta<E>, blocks: u64) -> Result<(), Fault> {
    let raft_id = meta.raft_id().0;
    let read = move |state: &dyn Source| query::member(state, raft_id);
    let member = meta.read(Freshness::Local, read).await?;
    if blocks == 0 && member.is_none_or(|member| member.capacity_bytes == 0) {
        return Ok(());
    }
    let detail = "a storage peer cannot become a witness; start it without --witness, drain and \
                  remove it, and then join the witness with an empty data directory";
    Err(Fault::new(Kind::Conflict, detail))
}
