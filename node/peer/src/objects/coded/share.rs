//! Lets an edit keep the coded leaves of the old file as fragments.
//!
//! Otherwise every append would decode and replicate the whole file.

use std::collections::BTreeSet;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::{Leaf, LeafStep, Leaves};
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{CODED_BYTES_MIN, HAS_CIDS_MAX};
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_metadata::metadata::{Actor, ClassOp, Content, Op, query};
use tracing::debug;

use super::claim::HolderChoice::Assigned;
use super::claim::{claim_on_holders, require_holders};
use crate::objects::propose::COMMIT_TIMEOUT;
use crate::objects::{ObjectContext, Root, block};

/// Large leaves without fragments, beyond which the file counts as replicated.
const EXCEPTIONS_MAX: usize = 1 << 16;

/// The leaves whose fragments an upload references on all holders.
#[derive(Debug)]
pub(crate) struct SharedLeaves {
    coding: Coding,
    exceptions: BTreeSet<Cid>,
}

impl SharedLeaves {
    /// Returns whether the shared leaves include this leaf of the old file.
    pub(crate) fn contains(&self, cid: &Cid, bytes: u32) -> bool {
        self.coding.applies_to(bytes.into()) && !self.exceptions.contains(cid)
    }
}

/// References the fragments of a file for `owner`. Returns `None` if it has none or a holder is
/// offline. The edit then replicates the leaves that it keeps.
pub(crate) async fn share_leaves<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    old: &Content,
) -> Option<SharedLeaves> {
    if old.size < CODED_BYTES_MIN {
        return None;
    }
    let shared = share(context, owner, old).await;
    shared.inspect_err(|fault| debug!(err = %fault, "an edit cannot keep the fragments")).ok()?
}

async fn share<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    old: &Content,
) -> Result<Option<SharedLeaves>, Fault> {
    let upload = old.upload;
    let form = context.meta.read(Freshness::Local, move |state| query::upload_form(state, upload));
    let Some(coding) = form.await?.codings().pop_first() else { return Ok(None) };
    let to_fault =
        |error: protocol_base::dag::DagError| Fault::new(error.kind(), error.to_string());
    let mut shared = SharedLeaves { coding, exceptions: BTreeSet::new() };
    let mut leaves = Leaves::new(old.root, old.size);
    let mut keys = Vec::new();
    let mut is_recorded = false;
    loop {
        let step = leaves.step().map_err(to_fault)?;
        match step {
            LeafStep::Fetch(cid) => {
                leaves.supply(&block(context, Root::Named(cid)).await?).map_err(to_fault)?;
            }
            LeafStep::Leaf(Leaf { cid: Some(cid), bytes_len, .. })
                if coding.applies_to(bytes_len.into()) =>
            {
                keys.push(cid.in_class(StorageClass::Coded(coding)));
            }
            LeafStep::Leaf(_) | LeafStep::End => {}
        }
        if keys.len() == HAS_CIDS_MAX || (step == LeafStep::End && !keys.is_empty()) {
            if !std::mem::replace(&mut is_recorded, true) {
                require_holders(context, keys.iter().copied(), Assigned)?;
                // Reads and repair must keep looking for this coding while the upload lives.
                let mix = ClassOp::Mix { uploads: vec![(owner, BTreeSet::from([coding]))] };
                context.meta.propose(Op::Class(mix), Actor::System, COMMIT_TIMEOUT).await?;
            }
            let missing =
                claim_on_holders(context, owner, std::mem::take(&mut keys), Assigned, Class::Bulk)
                    .await?;
            shared.exceptions.extend(missing.into_iter().map(|(key, _)| key.block()));
            if shared.exceptions.len() > EXCEPTIONS_MAX {
                return Err(Fault::new(Kind::Unavailable, "too many leaves lack a fragment"));
            }
        }
        if step == LeafStep::End {
            return Ok(Some(shared));
        }
    }
}
