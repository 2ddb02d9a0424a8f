//! The data path for erasure-coded blocks: reading, writing and referencing their fragments.

mod claim;
mod handler;
mod metrics;
mod read;
mod share;
mod write;

use bytes::Bytes;
use protocol_base::erasure::{Coding, Fragment, Point};
use protocol_base::{Cid, Fault, Kind, PeerId};
use protocol_metadata::metadata::{Source, query};

pub(crate) use claim::{HolderChoice, claim, claim_on_holders, require_holders};
pub(crate) use handler::{distribute_fragments, measure_block};
pub(crate) use metrics::CodingMetrics;
pub(crate) use read::{Collected, Reader, collect, decode, decode_any, replace_wrong};
pub(super) use share::{SharedLeaves, share_leaves};
pub(super) use write::{DirectState, FragmentWrite};

use node_runtime::env::Env;
use node_services::meta::Freshness;

use super::ObjectContext;

/// Returns the codings that the local metadata lists as in use.
pub(crate) async fn codings<E: Env>(context: &ObjectContext<E>) -> Result<Vec<Coding>, Fault> {
    context.meta.read(Freshness::Local, query::codings).await
}

/// Returns whether members may hold fragments in codings that the metadata does not list. That is so
/// from a recovery until garbage collection resumes.
pub(super) async fn may_have_unlisted<E: Env>(context: &ObjectContext<E>) -> Result<bool, Fault> {
    let read =
        |state: &dyn Source| Ok(query::gc_paused(state)? && query::recovery(state)?.is_some());
    context.meta.read(Freshness::Local, read).await
}

/// Returns the memory that a leaf and its fragments take while they are written.
pub(super) fn working_bytes(coding: Option<Coding>, leaf_bytes: usize) -> u32 {
    let coding = coding.filter(|it| it.applies_to(leaf_bytes as u64));
    let fragments = coding.map_or(0, |it| leaf_bytes / it.needed() * it.holders());
    u32::try_from(leaf_bytes + fragments).unwrap_or(u32::MAX)
}

/// Computes the fragment that `holder` stores under `key`, from the verified block.
///
/// # Errors
/// [`Kind::Internal`] if two computations differ. Nothing would notice a wrong fragment until a
/// read needs it.
pub(crate) async fn derive<E: Env>(
    env: &E,
    key: Cid,
    block: Bytes,
    holder: PeerId,
) -> Result<Bytes, Fault> {
    env.compute(move || derive_twice(key, &block, holder)).await
}

fn derive_twice(key: Cid, block: &[u8], holder: PeerId) -> Result<Bytes, Fault> {
    let derive = |coding| Fragment::derive(&key, block, coding, Point::of(holder));
    let fragment = key.class().coding().and_then(derive);
    fragment.filter(|it| it.is_derived_from(block)).map(Fragment::into_bytes).ok_or_else(|| {
        let detail =
            format!("cannot compute fragment {key}: the results differ; test this peer's memory");
        Fault::new(Kind::Internal, detail)
    })
}
