//! The data path for erasure-coded blocks: reading them, and referencing their fragments.
//!
//! Uploads never write fragments. `repair::convert` and the repair jobs do.

mod claim;
mod metrics;
mod read;
mod share;

use bytes::Bytes;
use protocol_base::erasure::{Coding, Fragment, Point};
use protocol_base::{Cid, Fault, Kind, PeerId};
use protocol_metadata::metadata::{Source, query};

pub(crate) use claim::{claim, claim_on_holders, require_holders};
pub(crate) use metrics::CodingMetrics;
pub(crate) use read::{Reader, decode, decode_any};
pub(super) use share::{SharedLeaves, share_leaves};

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
    let derive = move || {
        let coding = key.class().coding()?;
        let point = Point::of(holder);
        let once = Fragment::derive(&key, &block, coding, point)?;
        Fragment::derive(&key, &block, coding, point).filter(|twice| *twice == once)
    };
    env.compute(derive).await.map(Fragment::into_bytes).ok_or_else(|| {
        let detail =
            format!("cannot compute fragment {key}: the results differ; test this peer's memory");
        Fault::new(Kind::Internal, detail)
    })
}
