//! `/public`: published objects, served without a token.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::request::Parts;
use axum::response::Response;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::friends::{self, Audience};
use protocol_metadata::metadata::policy::{Action, Operation, RequestContext, Rights};
use protocol_metadata::metadata::{Source, query, s3};

use super::objects;
use crate::common::client::context_of;
use crate::common::entity::Entity;
use crate::common::guests::{Guest, redact};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, Services};

/// Downloads the current version of a published object, without a token.
///
/// Private and missing objects give the same 404, as do all objects while the audience is `friends`.
/// Bandwidth is limited by `--guest-rate`. Unknown query parameters are ignored, because
/// shared links pick up tracking parameters.
#[utoipa::path(get, path = "/public/{bucket}/{*key}", security(()),
    params(("download" = Option<String>, Query)),
    responses((status = 200, body = Vec<u8>), (status = 206, body = Vec<u8>), (status = 304),
        (status = 404, body = api::Problem), (status = 429, body = api::Problem)))]
pub(super) async fn read(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    Parts { method, headers, extensions, .. }: Parts,
) -> Result<Response, Failure> {
    let slot = services.guests.admit(api.node.env(), &Guest::of(&extensions, &bucket)).await?;
    let entity = find(&api, &bucket, &key, context_of(&extensions)).await.map_err(redact)?;
    let entity = entity.with_download_name(&mut Params::new(query))?;
    let response = entity.serve(&api, &method, &headers).await.map_err(redact)?;
    Ok(response.map(|body| services.guests.pace(api.node.env(), body, slot)))
}

async fn find(
    api: &Api,
    bucket: &str,
    key: &str,
    client: Arc<RequestContext>,
) -> Result<Entity, Failure> {
    let not_found = || Fault::new(Kind::NotFound, "no public object exists at this URL");
    let name = objects::name_of(bucket, key).map_err(|_| not_found())?;
    let wanted = name.clone();
    let read = move |state: &dyn Source| {
        if friends::query::audience(state)? != Audience::Everyone {
            return Ok(None);
        }
        let rights = Rights::of_anonymous(state, &wanted.bucket, Arc::clone(&client))?;
        let Some((rights, found)) = rights.zip(s3::query::current(state, &wanted)?) else {
            return Ok(None);
        };
        let get = Operation::on_object(Action::GetObject, wanted.key.as_str());
        let is_served = query::is_object_public(state, &wanted, &found.object)?
            && found.attributes.sealed_key().is_none()
            && !rights.denies(&get.with_existing_tags(Some(&found.object.tags)));
        Ok(is_served.then_some(found.object))
    };
    // The local state could still show an object that is no longer published.
    let object = api.node.meta().read(Freshness::Latest, read).await?.ok_or_else(not_found)?;
    let mut entity = Entity::object(&name, &object.content.ok_or_else(not_found)?, object.modified);
    // Shared caches may keep it but must revalidate, so unpublishing takes effect at once.
    entity.cache_control = "public, no-cache";
    Ok(entity)
}
