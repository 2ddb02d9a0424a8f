//! `/api/v1/s3-keys`: creates S3 access keys. `/api/v1/tokens` lists and revokes them.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_metadata::metadata::{
    CreateS3Key, Label, Op, Outcome, S3AccessKey, S3Credentials, S3SecretKey, Source, UserName,
    query,
};

use super::{documents, named, proposed};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

/// Creates an S3 access key. The secret appears only in this response.
///
/// The key has the permissions of its user. It is listed and revoked as a token.
#[utoipa::path(post, path = "/api/v1/s3-keys", request_body = api::NewToken,
    responses((status = 201, body = api::S3KeySecret)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(create): Json<api::NewToken>,
) -> Result<(StatusCode, Json<api::S3KeySecret>), Failure> {
    let user = match create.user {
        Some(name) => named(UserName::new(&name))?,
        None => caller.user().name.clone(),
    };
    let mut access_key = S3AccessKey([0; 9]);
    let mut secret_key = S3SecretKey::default();
    api.node.env().fill_secret(&mut access_key.0);
    api.node.env().fill_secret(&mut secret_key.0);
    let op = Op::CreateS3Key(CreateS3Key {
        user: user.clone(),
        credentials: S3Credentials { access_key, secret_key },
        label: named(Label::new(&create.label))?,
        ttl_ms: create.expires_in_ms,
    });
    // A client's idempotency key is not used: a replay would return a secret that was not stored.
    let Outcome::TokenCreated { id } = proposed(&api, &caller, &HeaderMap::new(), op).await? else {
        return Err(documents::unexpected_outcome().into());
    };
    let read = move |state: &dyn Source| query::token_expiry(state, id);
    let expires = api.node.meta().read(Freshness::Since(id), read).await?;
    let key = api::S3KeySecret {
        id: id.to_string(),
        user: user.to_string(),
        access_key: access_key.to_string(),
        secret_key: secret_key.expose(),
        expires: expires.map(documents::time_text),
    };
    Ok((StatusCode::CREATED, Json(key)))
}
