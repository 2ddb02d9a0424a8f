//! The permission checks of native reads.

use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{Operation, Rights};
use protocol_metadata::metadata::{BucketName, Principal, Source, SourceError};

use super::missing;
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

/// Why a query in a bucket ended early.
pub(super) enum Stop {
    Refused(Failure),
    Unreadable(SourceError),
}

impl From<SourceError> for Stop {
    fn from(error: SourceError) -> Self {
        Self::Unreadable(error)
    }
}

/// Checks an operation in a visible bucket.
pub(super) fn check(rights: &Rights, operation: &Operation<'_>) -> Result<(), Stop> {
    rights.check(operation).map_err(|refusal| Stop::Refused(Fault::from(refusal).into()))
}

/// Runs a query with the caller's rights in a bucket. A hidden bucket is reported as missing, and
/// the query sees only the caller's part of the history.
pub(super) async fn in_bucket<T: Send + 'static>(
    api: &Api,
    caller: &Caller,
    name: &BucketName,
    freshness: Freshness,
    query: impl Fn(&dyn Source, &Rights) -> Result<T, Stop> + Clone + Send + Sync + 'static,
) -> Result<T, Failure> {
    let (name, principal): (_, Principal) = (name.clone(), caller.principal.clone());
    let read = move |state: &dyn Source| {
        let Some(rights) = principal.visible(state, &name)? else {
            return Ok(Err(missing::bucket(&name)));
        };
        let history = SharedHistory::new(state, &rights);
        let result = query(&history, &rights);
        match history.check_cost().map_err(|fault| Stop::Refused(fault.into())).and(result) {
            Ok(found) => Ok(Ok(found)),
            Err(Stop::Refused(failure)) => Ok(Err(failure)),
            Err(Stop::Unreadable(error)) => Err(error),
        }
    };
    api.node.meta().read(freshness, read).await?
}
