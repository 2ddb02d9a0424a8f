//! The services that federation depends on.

use std::sync::Arc;

use node_runtime::env::Env;
use node_services::meta::Meta;
use node_services::peers::Peers;
use protocol_base::fault_injection::Bugs;

use super::FederationMetrics;
use crate::objects::ObjectContext;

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
