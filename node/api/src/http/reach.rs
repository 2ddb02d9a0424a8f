//! `/api/v1/reach`, by which a mount keeps another user's symlink within what that user can read.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use protocol_api as api;
use protocol_base::Fault;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{ObjectName, Principal, Refusal, Source, query};

use super::access::{self, Stop};
use super::objects::name_of;
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// Names the outermost folder above an object that both you and the writer of its current version may read.
#[utoipa::path(get, path = "/api/v1/reach/{bucket}/{*key}", responses((status = 200, body = api::WriterReach)))]
pub(super) async fn reach(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
) -> Result<Json<api::WriterReach>, Failure> {
    let ObjectName { bucket, key } = name_of(&bucket, &key)?;
    let read = move |state: &dyn Source, rights: &Rights| {
        let bucket = &rights.bucket().name;
        let object = query::object(state, bucket, &key)?;
        let get = Operation::on_object(Action::GetObject, key.as_str());
        access::check(rights, &get.with_existing_tags(object.as_ref().map(|it| &it.tags)))?;
        let Some(object) = &object else {
            let refusal = Refusal::NoObject { bucket: bucket.clone(), key: key.clone() };
            return Err(Stop::Refused(Fault::from(refusal).into()));
        };
        let mut reach =
            api::WriterReach { version: object.version.to_string(), ..api::WriterReach::default() };
        if let Some(writer) = Principal::named(state, &object.owner)?
            && let Some(theirs) = writer.rights(state, bucket)?
        {
            let folders = key.as_str().match_indices('/').map(|(at, _)| &key.as_str()[..=at]);
            let is_common = |it: &&str| {
                [rights, &theirs]
                    .iter()
                    .all(|rights| rights.allows(&Operation::on_object(Action::GetObject, it)))
            };
            reach.prefix = [""].into_iter().chain(folders).find(is_common).map(str::to_owned);
        }
        Ok(reach)
    };
    access::in_bucket(&api, &caller, &bucket, GUARDED, read).await.map(Json)
}
