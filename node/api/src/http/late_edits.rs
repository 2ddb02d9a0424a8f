//! `/api/v1/whereabouts`, and the `edit_of` parameter of writes: both serve an edit whose file may
//! have moved or been deleted.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::Fault;
use protocol_metadata::metadata::policy::{Action, Operation, RequestContext, Rights};
use protocol_metadata::metadata::trash::late_edit::{self, EditBase, Verdict};
use protocol_metadata::metadata::trash::{TrashRefusal, version_with};
use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName, Refusal, Source};

use super::objects::{name_of, version_of};
use super::{access, missing, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Says where the file that had `version` under this key is now, and whether an edit of it must wait.
///
/// Requires the right to write the key, and `target`.
#[utoipa::path(get, path = "/api/v1/whereabouts/{bucket}/{*key}",
    params(("version" = Option<String>, Query),
        ("root" = Option<String>, Query, description = "The CID of that version, instead of its number"),
        ("target" = Option<String>, Query, description = "The key that the edit would be written to; by default the file's key, or else this one")),
    responses((status = 200, body = api::Whereabouts)))]
pub(super) async fn whereabouts(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Whereabouts>, Failure> {
    let ObjectName { bucket, key } = name_of(&bucket, &key)?;
    let mut params = Params::new(query);
    let version = match (params.take("version")?, params.parse("root", "a CID")?) {
        (Some(version), None) => version_of(&version)?,
        (None, Some(root)) => {
            let key = key.clone();
            let find = move |state: &dyn Source, rights: &Rights| {
                // The answer confirms a guess of the file's earlier content.
                if !rights.allows(&Operation::on_object(Action::GetObjectVersion, key.as_str())) {
                    return Ok(None);
                }
                Ok(version_with(state, rights.bucket(), &key, root)?)
            };
            access::in_bucket(&api, &caller, &bucket, GUARDED, find).await?.unwrap_or(0)
        }
        _ => return Err(Failure::invalid("exactly one of version and root is required")),
    };
    let target = params.take("target")?.map(|key| named(ObjectKey::new(&key))).transpose()?;
    let base = EditBase { key, version };
    let Verdict { key, gains_readers } = judge(&api, &caller, bucket, base, target).await?;
    Ok(Json(api::Whereabouts {
        version: version.to_string(),
        key: key.map(String::from),
        gains_readers,
    }))
}

/// Applies the `edit_of` parameter of a write to `name`. The commands of the
/// returned caller repeat the check when they commit.
pub(super) async fn guard(
    api: &Api,
    caller: Caller,
    name: &ObjectName,
    params: &mut Params,
) -> Result<Caller, Failure> {
    let Some(base) = params.parse::<EditBase>("edit_of", "VERSION/KEY")? else { return Ok(caller) };
    let ObjectName { bucket, key } = name.clone();
    api.node.meta().reach(Freshness::Latest).await?;
    if Box::pin(judge(api, &caller, bucket, base.clone(), Some(key))).await?.gains_readers {
        return Err(Fault::from(Refusal::from(TrashRefusal::NewReaders)).into());
    }
    let mut context = RequestContext::clone(caller.principal.context());
    context.set_edit_base(&base);
    Ok(caller.with_context(Arc::new(context)))
}

/// Reads the whole history, as the state machine does, and not only a recipient's part of it.
async fn judge(
    api: &Api,
    caller: &Caller,
    bucket: BucketName,
    base: EditBase,
    target: Option<ObjectKey>,
) -> Result<Verdict, Failure> {
    let (principal, now) = (caller.principal.clone(), api.node.env().wall());
    let read = move |state: &dyn Source| {
        let Some(rights) = principal.visible(state, &bucket)? else {
            return Ok(Err(missing::bucket(&bucket)));
        };
        for key in target.iter().chain([&base.key]) {
            let write = Operation::on_object(Action::PutObject, key.as_str());
            if let Err(refusal) = rights.check(&write) {
                return Ok(Err(Fault::from(refusal).into()));
            }
        }
        let user = &principal.user().name;
        late_edit::judge(state, user, &rights, &base, target.as_ref(), now).map(Ok)
    };
    api.node.meta().read(GUARDED, read).await?
}
