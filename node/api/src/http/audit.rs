//! `/api/v1/audit`: the log of administrative actions.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use protocol_api as api;
use protocol_metadata::metadata::{Actor, AuditEntry, Source, query};

use super::{documents, id_of, limit_of};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Lists administrative actions, newest first.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/audit",
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::AuditLog)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::AuditLog>, Failure> {
    caller.must_be_admin()?;
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| id_of(&text, "an audit entry")).transpose()?;
    let limit = limit_of(&mut params)?;
    let read = move |state: &dyn Source| query::audit_log(state, after, limit);
    let found = api.node.meta().read(GUARDED, read).await?;
    let next = found.last().filter(|_| found.len() == limit).map(|last| last.index.to_string());
    Ok(Json(api::AuditLog { entries: found.iter().map(document).collect(), next }))
}

fn document(entry: &AuditEntry) -> api::AuditRecord {
    let (action, detail) = entry.describe();
    api::AuditRecord {
        id: entry.index.to_string(),
        time: documents::time_text(entry.at),
        user: entry.actor.user().map(ToString::to_string),
        token: match entry.actor {
            Actor::Bearer { token, .. } => Some(token.to_string()),
            Actor::System | Actor::User(_) => None,
        },
        action: action.to_owned(),
        detail,
    }
}
