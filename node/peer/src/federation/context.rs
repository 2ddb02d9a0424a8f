//! The services that federation depends on.

use std::sync::Arc;

use protocol::fault_injection::Bugs;

use super::FederationMetrics;
use crate::env::Env;
use crate::meta::Meta;
use crate::objects::ObjectContext;
use crate::peers::Peers;

/// Service handles for federation. Clones share the same services.
#[derive(Clone, Debug)]
pub(crate) struct FederationContext<E: Env> {
    pub(crate) env: E,
    pub(crate) meta: Meta<E>,
    pub(crate) peers: Peers,
    pub(crate) objects: Arc<ObjectContext<E>>,
    pub(crate) metrics: FederationMetrics,
    pub(crate) bugs: Bugs,
}
