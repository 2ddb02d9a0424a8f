//! Asks the origin whether it still publishes a followed folder, and whether its catalog has all of it.
//! The catalog cannot tell, because files that are public individually stay listed.

use std::time::Duration;

use futures::future::{FutureExt as _, RemoteHandle};
use node_runtime::env::Env;
use protocol_base::{Fault, Instant};
use protocol_federation::follow::Coverage;
use protocol_metadata::metadata::Actor;
use protocol_metadata::metadata::follows::{Follow, FollowOp};

use super::Follows;
use super::compare::Inputs;
use crate::federation::{FederationContext, coverage_by, is_published_by};
use crate::objects::{new_request, propose};

/// The catalog stays the same if every file is public individually, so the request is repeated.
const REPEAT_INTERVAL: Duration = Duration::from_mins(3);
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The requests for one version of the follow and its catalog. They never delay an import.
#[derive(Default)]
pub(super) struct PublicationCheck {
    request: Option<RemoteHandle<Result<(bool, Coverage), Fault>>>,
    due: Instant,
    /// `None` until the origin has responded.
    pub(super) has_ended: Option<bool>,
    pub(super) coverage: Option<Coverage>,
}

impl PublicationCheck {
    /// Takes a response that has arrived, and sends a request that is due.
    pub(super) fn advance<E: Env>(&mut self, follows: &Follows<E>, inputs: &Inputs) {
        let env = &follows.context.env;
        if let Some(result) = self.request.as_mut().and_then(|it| it.now_or_never()) {
            self.request = None;
            let is_settled = matches!(result, Ok((_, Coverage::Whole | Coverage::Partial)));
            self.due = env.now().after(if is_settled { REPEAT_INTERVAL } else { RETRY_DELAY });
            if let Ok((has_ended, coverage)) = result {
                // What is missing after the end of a publication was withdrawn, and not deleted.
                self.coverage = Some(if has_ended { Coverage::Unknown } else { coverage });
                self.has_ended = Some(has_ended);
            }
        } else if self.request.is_none() && env.now() >= self.due {
            let (request, handle) = Box::pin(ask(follows.clone(), inputs.clone())).remote_handle();
            env.spawn("follow.publication", request);
            self.request = Some(handle);
        }
    }
}

/// Returns whether the publication has ended, and the coverage. An origin that has always published
/// file by file, as a follower does, has ended nothing.
async fn ask<E: Env>(follows: Follows<E>, inputs: Inputs) -> Result<(bool, Coverage), Fault> {
    let FederationContext { env, meta, .. } = &follows.context;
    let Follow { id, origin, from, .. } = inputs.follow;
    // In this order, a withdrawal between the two responses counts as one.
    let coverage = coverage_by(env, &follows.catalogs, origin, from.clone(), None).await?;
    let is_published = is_published_by(env, &follows.catalogs, origin, from.clone()).await?;
    if is_published == Some(true) && !inputs.expects_publication {
        let op = FollowOp::ExpectPublication { id, from };
        propose(meta, new_request(env), op.into(), Actor::System).await?;
    }
    Ok((inputs.expects_publication && is_published == Some(false), coverage))
}
