//! Runs one step of a follow's plan.

use node_runtime::env::Env;
use node_services::work::Work;
use protocol_base::{Cid, Fault};
use protocol_federation::follow::{Coverage, Step};
use protocol_metadata::metadata::Actor;
use protocol_metadata::metadata::follows::{Follow, FollowOp, Removal};

use super::Follows;
use crate::federation::coverage_by;
use crate::objects::{new_request, propose};

pub(super) enum StepOutcome {
    Imported {
        bytes: u64,
    },
    Recorded,
    Unequal {
        roots: (Cid, Cid),
    },
    /// The copy was not deleted, because the origin may have the file.
    Spared,
}

pub(super) async fn run_step<E: Env>(
    follows: Follows<E>,
    work: Work,
    follow: Follow,
    step: Step,
) -> Result<StepOutcome, Fault> {
    let env = &follows.context.env;
    let op = match step {
        Step::Import(import) => {
            let bytes = import.copy.content.size;
            return follows.submit(&work, *import).await.map(|()| StepOutcome::Imported { bytes });
        }
        Step::Verify(candidate) => {
            if !Box::pin(follows.has_equal_bytes(candidate.roots)).await? {
                return Ok(StepOutcome::Unequal { roots: candidate.roots });
            }
            candidate.claim
        }
        Step::Mark { name, version, record } => FollowOp::Mark { name, version, record },
        Step::Claim { name, version, record } => FollowOp::Claim { name, version, record },
        Step::Trash { name, version, reason } => {
            // The plan's catalog may be older than the origin's statement, so the origin decides each file.
            let Follow { id, origin, from, to, .. } = follow;
            let key = name.key.as_str().replacen(&to.prefix, &from.prefix, 1).try_into().ok();
            let coverage = Box::pin(coverage_by(env, &follows.catalogs, origin, from, key)).await?;
            if coverage != Coverage::Whole
                && (coverage, reason) != (Coverage::Partial, Removal::Confirmed)
            {
                return Ok(StepOutcome::Spared);
            }
            FollowOp::Trash { id, name, version, reason }
        }
    };
    let request = new_request(env);
    propose(&follows.context.meta, request, op.into(), Actor::System)
        .await
        .map(|_| StepOutcome::Recorded)
}
