//! Tells a client that its request has created a bucket, and prepares the first write to a home.

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::http::{HeaderName, Method};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use node_peer::objects::{dry_run, new_request, propose};
use node_services::meta::Freshness;
use protocol_api::{CREATED_BUCKET_HEADER, CreatedBucket, NOT_HOME_HEADER};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Bucket, BucketName, Op, SettingOp, Source, home, query, trash};

use crate::common::auth::Caller;
use crate::common::bucket_defaults::set_bucket_defaults;
use crate::common::headers::insert;
use crate::common::problem::Failure;
use crate::common::{Api, body};

/// Prepares and reports the destination of the requests that can give a bucket its first object.
pub(super) async fn around_object(
    State(api): State<Arc<Api>>,
    Path((bucket, _)): Path<(String, String)>,
    request: Request,
    next: Next,
) -> Response {
    let is_write = matches!(*request.method(), Method::PUT | Method::POST);
    let caller = request.extensions().get::<Caller>().filter(|_| is_write).cloned();
    let Some(caller) = caller else { return next.run(request).await };
    match Box::pin(prepare(&api, &caller, &bucket)).await {
        Ok(missing) => missing.report(&api, &caller, next.run(request).await).await,
        Err(fault) => {
            // Dropping the stream drains it, so that the client sees the response instead of a reset.
            drop(body::pieces(api.node.env().clone(), request.into_body()));
            Failure(fault).into_response()
        }
    }
}

/// The destination of a write, as [`prepare`] found it.
pub(super) enum Destination {
    /// It exists, or the write will reject its name.
    Unchanged,
    /// A successful write creates it.
    Missing(BucketName),
    /// It has just been created as the caller's home.
    NewHome(BucketName),
    /// It exists under the name of the caller's home, but is not their private bucket.
    NotHome(BucketName),
}

impl Destination {
    /// Adds a header to the write's response if the bucket is new, or could be taken for a home.
    pub(super) async fn report(
        self,
        api: &Api,
        caller: &Caller,
        mut response: Response,
    ) -> Response {
        match self {
            Self::Missing(name) if response.status().is_success() => {
                match Box::pin(set_bucket_defaults(&caller.meta(api), caller.actor(), &name)).await
                {
                    Ok(()) => Box::pin(announce(api, caller, name, response)).await,
                    Err(fault) => Failure(fault).into_response(),
                }
            }
            Self::NewHome(name) => Box::pin(announce(api, caller, name, response)).await,
            Self::NotHome(name) if response.status().is_success() => {
                insert(&mut response, HeaderName::from_static(NOT_HOME_HEADER), name.as_str());
                response
            }
            Self::Unchanged | Self::Missing(_) | Self::NotHome(_) => response,
        }
    }
}

/// Runs before a write to `bucket`. It costs one local read if the bucket exists.
pub(super) async fn prepare(
    api: &Api,
    caller: &Caller,
    bucket: &str,
) -> Result<Destination, Fault> {
    let Ok(name) = BucketName::new(bucket) else { return Ok(Destination::Unchanged) };
    let user = caller.user().name.clone();
    let is_named_as_home = bucket == home::preferred_name(user.as_str());
    // Another peer may just have created the bucket.
    for freshness in [Freshness::Local, Freshness::Latest] {
        let (name, user) = (name.clone(), user.clone());
        let existing = move |state: &dyn Source| {
            let Some(bucket) = query::bucket(state, &name)? else { return Ok(None) };
            let misleads =
                is_named_as_home && !(bucket.owner == user && home::is_private(state, &name)?);
            Ok(Some(if misleads {
                Destination::NotHome(name.clone())
            } else {
                Destination::Unchanged
            }))
        };
        if let Some(destination) = api.node.meta().read(freshness, existing).await? {
            return Ok(destination);
        }
    }
    let lacks_home = move |state: &dyn Source| Ok(home::of(state, &user)?.is_none());
    let (meta, request) = (caller.meta(api), new_request(api.node.env()));
    // A copy or a move creates no bucket.
    if is_named_as_home && api.node.meta().read(Freshness::Local, lacks_home).await? {
        propose(&meta, request, Op::Setting(SettingOp::CreateHome), caller.actor()).await?;
        return Ok(Destination::NewHome(name));
    }
    // The commit would refuse another user's home too, but only after the whole body was sent.
    if may_become_home(&name) {
        let create = [Op::CreateBucket { name: name.clone() }];
        match dry_run(&meta, request, &create, &caller.actor()).await {
            Err(fault) if fault.kind == Kind::Denied => return Err(fault),
            // The write reports any other obstacle.
            Ok(()) | Err(_) => {}
        }
    }
    Ok(Destination::Missing(name))
}

/// Returns whether creating a bucket of this name could make a home.
pub(super) fn may_become_home(name: &BucketName) -> bool {
    name.as_str().starts_with(home::NAME_PREFIX)
}

/// Describes a new bucket in a header. The change is committed, so a failed read only omits that.
pub(super) async fn announce(
    api: &Api,
    caller: &Caller,
    name: BucketName,
    mut response: Response,
) -> Response {
    let user = caller.user().name.clone();
    let describe = move |state: &dyn Source| {
        let mut created = CreatedBucket {
            trash_period_ms: trash::period(state, &name)?,
            private: home::is_private(state, &name)?,
            ..CreatedBucket::default()
        };
        if let Some(Bucket { owner, .. }) = query::bucket(state, &name)?
            && home::of(state, &owner)?.as_ref() == Some(&name)
        {
            (created.is_home, created.home_of) = (true, (owner != user).then(|| owner.into()));
        }
        created.index_contents = Some(query::indexes_contents(state, &name)?);
        created.name = name.to_string();
        Ok(created)
    };
    if let Ok(created) = api.node.meta().read(Freshness::Latest, describe).await
        && let Ok(text) = serde_json::to_string(&created)
    {
        insert(&mut response, HeaderName::from_static(CREATED_BUCKET_HEADER), &text);
    }
    response
}
