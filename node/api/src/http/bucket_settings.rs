//! `/api/v1/buckets/{name}/...`: the settings that S3 also has. A setting that is not set is null.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{FromRequestParts, Path, Query};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use node_peer::objects::dry_run;
use node_services::meta::Freshness;
use protocol_api::documents::{
    self, CorsDocument, LifecycleDocument, NotificationDocument, ObjectLockDocument, PolicySummary,
    PublicAccessBlockDocument, VersioningDocument, WebsiteDocument,
};
use protocol_api::s3::Rejection;
use protocol_base::limits::POLICY_BYTES_MAX;
use protocol_metadata::metadata::notification::{self, NotificationOp, Rule};
use protocol_metadata::metadata::policy::{self, Action, Operation, Rights};
use protocol_metadata::metadata::s3::{BucketChange, S3Op, query};
use protocol_metadata::metadata::{BucketName, BucketSetting, Op, SettingOp, Source, SourceError};
use serde::de::DeserializeOwned;
use utoipa_axum::router::OpenApiRouter;

use super::documents::time_text;
use super::{access, named, proposed, request_id};
use crate::common::auth::Caller;
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, body};

/// The size limit of a settings document. It leaves room for the indentation of the largest setting that fits
/// in a command.
const DOCUMENT_BYTES_MAX: usize = 1 << 20;

type Shown<T> = Result<Json<Option<T>>, Failure>;
type Changed = Result<StatusCode, Failure>;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(versioning, set_versioning))
        .routes(routes!(lifecycle, set_lifecycle, remove_lifecycle))
        .routes(routes!(cors, set_cors, remove_cors))
        .routes(routes!(show_notification, set_notification, remove_notification))
        .routes(routes!(object_lock, set_object_lock, remove_object_lock))
        .routes(routes!(block, set_block, remove_block))
        .routes(routes!(website, set_website, remove_website))
        .routes(routes!(show_policy, set_policy, remove_policy))
}

/// The bucket that a request names, and who sent it.
struct TargetBucket {
    api: Arc<Api>,
    caller: Caller,
    name: BucketName,
    headers: HeaderMap,
}

impl FromRequestParts<Arc<Api>> for TargetBucket {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Failure> {
        let caller = Caller::from_request_parts(parts, api).await?;
        let Path(name) = named(Path::<String>::from_request_parts(parts, api).await)?;
        let name = named(BucketName::new(&name))?;
        Ok(Self { api: Arc::clone(api), caller, name, headers: parts.headers.clone() })
    }
}

impl TargetBucket {
    async fn read<T: Send + 'static>(
        &self,
        action: Action,
        read: fn(&dyn Source, &BucketName) -> Result<T, SourceError>,
    ) -> Result<T, Failure> {
        let query = move |state: &dyn Source, rights: &Rights| {
            access::check(rights, &Operation::on_bucket(action))?;
            Ok(read(state, &rights.bucket().name)?)
        };
        access::in_bucket(&self.api, &self.caller, &self.name, Freshness::Latest, query).await
    }

    async fn text(&self, body: Body) -> Result<String, Failure> {
        let pieces = body::pieces(self.api.node.env().clone(), body);
        let bytes = body::whole(pieces, DOCUMENT_BYTES_MAX).await?;
        String::from_utf8(bytes.into()).map_err(|_| Failure::invalid("the document is not UTF-8"))
    }

    /// Reads a document and converts it to the value to store.
    async fn parse<D: DeserializeOwned, T>(
        &self,
        body: Body,
        convert: fn(D) -> Result<T, Rejection>,
    ) -> Result<T, Failure> {
        let parsed = documents::parse(&self.text(body).await?).and_then(convert);
        parsed.map_err(|rejection| Failure::invalid(rejection.message))
    }

    async fn configure(&self, change: BucketChange) -> Changed {
        self.propose(Op::S3(S3Op::ConfigureBucket { name: self.name.clone(), change })).await
    }

    async fn set(&self, setting: BucketSetting) -> Changed {
        self.propose(self.op_of(setting)).await
    }

    async fn notify(&self, rules: Vec<Rule>) -> Changed {
        let bucket = self.name.clone();
        self.propose(Op::Notification(NotificationOp::SetRules { bucket, rules })).await
    }

    fn op_of(&self, setting: BucketSetting) -> Op {
        Op::Setting(SettingOp::Bucket { name: self.name.clone(), setting })
    }

    async fn propose(&self, op: Op) -> Changed {
        proposed(&self.api, &self.caller, &self.headers, op).await?;
        Ok(StatusCode::NO_CONTENT)
    }
}

/// Returns a bucket's S3 versioning, or null if it was never configured.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/versioning", responses((status = 200, body = Option<VersioningDocument>)))]
async fn versioning(target: TargetBucket) -> Shown<VersioningDocument> {
    let read = |state: &dyn Source, name: &BucketName| {
        Ok(VersioningDocument::of(query::config(state, name)?.versioning))
    };
    target.read(Action::GetBucketVersioning, read).await.map(Json)
}

/// Enables or suspends S3 versioning.
///
/// The bucket cannot return to the native or the unversioned mode.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/versioning", request_body = VersioningDocument,
    responses((status = 204)))]
async fn set_versioning(target: TargetBucket, body: Body) -> Changed {
    let enabled = target.parse(body, |it: VersioningDocument| it.is_enabled()).await?;
    target.configure(BucketChange::Versioning { enabled }).await
}

/// Returns a bucket's lifecycle rules, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/lifecycle", responses((status = 200, body = Option<LifecycleDocument>)))]
async fn lifecycle(target: TargetBucket) -> Shown<LifecycleDocument> {
    let read = |state: &dyn Source, name: &BucketName| {
        Ok(LifecycleDocument::of(query::lifecycle(state, name)?, time_text))
    };
    target.read(Action::GetLifecycleConfiguration, read).await.map(Json)
}

/// Replaces a bucket's lifecycle rules. They also apply to existing objects.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/lifecycle", request_body = LifecycleDocument,
    responses((status = 204)))]
async fn set_lifecycle(target: TargetBucket, body: Body) -> Changed {
    let rules = target.parse(body, LifecycleDocument::into_rules).await?;
    target.configure(BucketChange::Lifecycle(rules)).await
}

/// Removes a bucket's lifecycle rules.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/lifecycle", responses((status = 204)))]
async fn remove_lifecycle(target: TargetBucket) -> Changed {
    target.configure(BucketChange::Lifecycle(Vec::new())).await
}

/// Returns a bucket's CORS rules, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/cors", responses((status = 200, body = Option<CorsDocument>)))]
async fn cors(target: TargetBucket) -> Shown<CorsDocument> {
    let read =
        |state: &dyn Source, name: &BucketName| Ok(CorsDocument::of(query::cors(state, name)?));
    target.read(Action::GetBucketCors, read).await.map(Json)
}

/// Replaces a bucket's CORS rules.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/cors", request_body = CorsDocument,
    responses((status = 204)))]
async fn set_cors(target: TargetBucket, body: Body) -> Changed {
    let rules = target.parse(body, CorsDocument::into_rules).await?;
    target.configure(BucketChange::Cors(rules)).await
}

/// Removes a bucket's CORS rules.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/cors", responses((status = 204)))]
async fn remove_cors(target: TargetBucket) -> Changed {
    target.configure(BucketChange::Cors(Vec::new())).await
}

/// Returns a bucket's notification rules, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/notification", responses((status = 200, body = Option<NotificationDocument>)))]
async fn show_notification(target: TargetBucket) -> Shown<NotificationDocument> {
    let read = |state: &dyn Source, name: &BucketName| {
        Ok(NotificationDocument::of(notification::query::rules(state, name)?))
    };
    target.read(Action::GetBucketNotification, read).await.map(Json)
}

/// Replaces a bucket's notification rules. They apply to later changes.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/notification", request_body = NotificationDocument,
    responses((status = 204)))]
async fn set_notification(target: TargetBucket, body: Body) -> Changed {
    let rules = target.parse(body, NotificationDocument::into_rules).await?;
    target.notify(rules).await
}

/// Removes a bucket's notification rules. Earlier events are still delivered.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/notification", responses((status = 204)))]
async fn remove_notification(target: TargetBucket) -> Changed {
    target.notify(Vec::new()).await
}

/// Returns a bucket's object lock and default retention, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/object-lock", responses((status = 200, body = Option<ObjectLockDocument>)))]
async fn object_lock(target: TargetBucket) -> Shown<ObjectLockDocument> {
    let read = |state: &dyn Source, name: &BucketName| {
        Ok(ObjectLockDocument::of(&query::config(state, name)?))
    };
    target.read(Action::GetBucketObjectLockConfiguration, read).await.map(Json)
}

/// Enables object lock and replaces the default retention.
///
/// Versioning must be enabled. Neither can be turned off afterwards.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/object-lock", request_body = ObjectLockDocument,
    responses((status = 204)))]
async fn set_object_lock(target: TargetBucket, body: Body) -> Changed {
    let retention = target.parse(body, ObjectLockDocument::into_retention).await?;
    target.configure(BucketChange::ObjectLock(retention)).await
}

/// Removes the default retention.
///
/// Object lock stays enabled, and existing versions keep their retention.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/object-lock", responses((status = 204)))]
async fn remove_object_lock(target: TargetBucket) -> Changed {
    let read = |state: &dyn Source, name: &BucketName| Ok(query::config(state, name)?.object_lock);
    // The command would enable object lock.
    if !target.read(Action::PutBucketObjectLockConfiguration, read).await? {
        return Ok(StatusCode::NO_CONTENT);
    }
    target.configure(BucketChange::ObjectLock(None)).await
}

/// Returns a bucket's public access block, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/public-access-block", responses((status = 200, body = Option<PublicAccessBlockDocument>)))]
async fn block(target: TargetBucket) -> Shown<PublicAccessBlockDocument> {
    let read = |state: &dyn Source, name: &BucketName| {
        Ok(policy::access_settings(state, name)?.block.map(PublicAccessBlockDocument::from))
    };
    target.read(Action::GetBucketPublicAccessBlock, read).await.map(Json)
}

/// Replaces a bucket's public access block.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/public-access-block", request_body = PublicAccessBlockDocument,
    responses((status = 204)))]
async fn set_block(target: TargetBucket, body: Body) -> Changed {
    let block = target.parse(body, |it: PublicAccessBlockDocument| Ok(it.into())).await?;
    target.set(BucketSetting::PublicAccessBlock(Some(block))).await
}

/// Removes a bucket's public access block.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/public-access-block", responses((status = 204)))]
async fn remove_block(target: TargetBucket) -> Changed {
    target.set(BucketSetting::PublicAccessBlock(None)).await
}

/// Returns a bucket's website settings, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/website", responses((status = 200, body = Option<WebsiteDocument>)))]
async fn website(target: TargetBucket) -> Shown<WebsiteDocument> {
    let read = |state: &dyn Source, name: &BucketName| {
        Ok(query::website(state, name)?.map(WebsiteDocument::of))
    };
    target.read(Action::GetBucketWebsite, read).await.map(Json)
}

/// Replaces a bucket's website settings. A website serves only public objects.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/website", request_body = WebsiteDocument,
    responses((status = 204)))]
async fn set_website(target: TargetBucket, body: Body) -> Changed {
    let website = target.parse(body, WebsiteDocument::into_website).await?;
    target.set(BucketSetting::Website(Some(Box::new(website)))).await
}

/// Stops serving a bucket as a website.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/website", responses((status = 204)))]
async fn remove_website(target: TargetBucket) -> Changed {
    target.set(BucketSetting::Website(None)).await
}

/// Returns a bucket's policy as it was submitted, or null.
#[utoipa::path(get, path = "/api/v1/buckets/{name}/policy", responses((status = 200, body = Option<Object>)))]
async fn show_policy(target: TargetBucket) -> Result<Response, Failure> {
    let document = target.read(Action::GetBucketPolicy, policy::document).await?;
    let text = document.as_deref().map_or("null", without_bom).to_owned();
    Ok(([(header::CONTENT_TYPE, "application/json")], text).into_response())
}

/// Replaces a bucket's policy.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/policy", request_body = Object,
    params(("dry_run" = Option<bool>, Query, description = "Check the policy and change nothing")),
    responses((status = 200, body = PolicySummary)))]
async fn set_policy(
    target: TargetBucket,
    Query(query): Query<Vec<(String, String)>>,
    body: Body,
) -> Result<Json<PolicySummary>, Failure> {
    let mut document = without_bom(&target.text(body).await?).to_owned();
    // Clients indent a policy for editing, and must be able to send it back.
    if document.len() > POLICY_BYTES_MAX {
        remove_layout(&mut document);
    }
    let parsed = named(policy::parse(&document, &target.name))?;
    let mut summary = PolicySummary::default();
    (summary.public, summary.public_write) = (parsed.is_public(), parsed.is_publicly_writable());
    let op = target.op_of(BucketSetting::Policy(Some((parsed, document))));
    if Params::new(query).flag("dry_run")?.unwrap_or(false) {
        let TargetBucket { api, caller, .. } = &target;
        // Under the client's request id, a stored response could stand in for the check.
        let request = request_id(api, &HeaderMap::new())?;
        dry_run(&caller.meta(api), request, &[op], &caller.actor()).await?;
    } else {
        target.propose(op).await?;
    }
    Ok(Json(summary))
}

/// Removes a bucket's policy. An administrator can always do that.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/policy", responses((status = 204)))]
async fn remove_policy(target: TargetBucket) -> Changed {
    target.set(BucketSetting::Policy(None)).await
}

fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Removes the white space outside the strings of a JSON text.
fn remove_layout(json: &mut String) {
    let mut in_string = false;
    let mut is_escaped = false;
    json.retain(|c| {
        in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        in_string || !c.is_ascii_whitespace()
    });
}
