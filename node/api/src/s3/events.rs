//! `GET /BUCKET?events=NAME`: MinIO's `ListenBucketNotification`, served from the change feed.
//!
//! The response is an endless series of JSON lines. Clients have no cursor, and reconnect silently
//! after a clean end. A stream that cannot continue therefore always ends in an error.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use futures::{StreamExt as _, stream};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::S3_REGION;
use protocol_api::s3::Head;
use protocol_base::WallTime;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::feed::{Cursor, Position, Reset, Ring, Scope};
use protocol_metadata::metadata::policy::{Action, Operation, RequestContext};
use protocol_metadata::metadata::s3::{Version, query};
use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName, Source};
use s3s::dto::TimestampFormat;
use serde_json::{Value, json};

use super::call::Opened;
use super::error::{Error, Result, error};
use super::fields::{self, Params};
use super::handoff::Received;
use super::{OperationName, auth, screen, wanted};
use crate::common::Api;
use crate::common::allowance::{Allowance, Claim, Holder};
use crate::common::client::context_of;

const OPERATION: &str = "ListenBucketNotification";

/// Streams open at once. Each occupies a connection.
const STREAMS_MAX: usize = 128;

/// How often a stream checks for changes and for shutdown.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The longest interval between two messages of a stream. It is shorter than the timeouts of common proxies.
const PING_SECONDS_MAX: u64 = 10;

/// A message without events, which clients skip.
const PING: &str = "{\"Records\":[]}\n";

const CREATED: &str = "s3:ObjectCreated:Put";
const REMOVED: &str = "s3:ObjectRemoved:Delete";

const EXPECTED_OWNER: &str = "x-amz-expected-bucket-owner";

pub(super) fn is_requested(head: &Head) -> bool {
    head.method == "GET" && head.key.is_empty() && head.param("events").is_some()
}

/// The event streams of one listener.
pub(super) struct Streams {
    api: Arc<Api>,
    slots: Arc<Allowance>,
}

impl Streams {
    pub(super) fn new(api: &Arc<Api>) -> Self {
        Self { api: Arc::clone(api), slots: Allowance::new(STREAMS_MAX) }
    }

    /// Responds to a request whose signature has been verified.
    pub(super) async fn open(
        &self,
        request: &Parts,
        received: Received,
        access_key: &str,
    ) -> Result<s3s::HttpResponse> {
        if let Some(name) = request.extensions.get::<OperationName>() {
            name.set(OPERATION);
        }
        let Received { bucket, headers, params, .. } = received;
        screen::check_request(OPERATION, &headers, &params)?;
        let text = |name| params.get(name).unwrap_or_default().to_owned();
        let subscription = Arc::new(Subscription {
            api: Arc::clone(&self.api),
            access_key: access_key.to_owned(),
            context: Arc::new(wanted::with_headers(&context_of(&request.extensions), &headers)?),
            bucket: bucket.ok_or_else(|| error!(NotImplemented, "events need a bucket"))?,
            expected_owner: fields::header(&headers, EXPECTED_OWNER)?.map(str::to_owned),
            prefix: text("prefix"),
            suffix: text("suffix"),
            events: wanted_events(&params)?,
            ping_interval: ping_interval(&params)?,
        });
        let position = self.api.node.meta().with_change_feed(Ring::head);
        let (scope, _) = subscription.describe(Vec::new()).await?;
        let user = auth::refresh(&self.api.node, access_key).await?.user().name.clone();
        let slot = self.slots.try_claim(&[Holder::User(user)], 1).ok_or_else(|| {
            error!(SlowDown, "too many event streams are open; close one or use another peer")
        })?;
        let follower = EventStream {
            subscription,
            start: Cursor::new(scope, position),
            position,
            _slot: slot,
        };
        let lines = stream::try_unfold(follower, |mut follower| async move {
            let lines = follower.next_lines().await;
            lines.map(|lines| Some((lines, follower))).map_err(|error| error.0)
        });
        let body = Body::from_stream(stream::iter([Ok(PING.to_owned())]).chain(lines));
        let mut response = s3s::HttpResponse::new(s3s::Body::http_body_unsync(body));
        fields::insert_header(response.headers_mut(), "content-type", "text/event-stream")?;
        fields::insert_header(response.headers_mut(), "cache-control", "no-store")?;
        // nginx would otherwise hold events back until its buffer is full.
        fields::insert_header(response.headers_mut(), "x-accel-buffering", "no")?;
        Ok(response)
    }
}

/// Returns which of the two events the request selects. The feed does not record how a key changed.
fn wanted_events(params: &Params) -> Result<Vec<&'static str>> {
    let unsupported =
        || error!(NotImplemented, "only s3:ObjectCreated:* and s3:ObjectRemoved:* can be followed");
    let mut events = Vec::new();
    for (_, pattern) in params.0.iter().filter(|(name, _)| name == "events") {
        match pattern.as_str() {
            "s3:ObjectCreated:*" | CREATED => events.push(CREATED),
            "s3:ObjectRemoved:*" | REMOVED => events.push(REMOVED),
            // MinIO's clients add these by default.
            "s3:ObjectAccessed:*" | "s3:BucketCreated:*" | "s3:BucketRemoved:*" => {}
            _ => return Err(unsupported()),
        }
    }
    events.sort_unstable();
    events.dedup();
    if events.is_empty() { Err(unsupported()) } else { Ok(events) }
}

fn ping_interval(params: &Params) -> Result<Duration> {
    match params.get("ping").map_or(Ok(PING_SECONDS_MAX), str::parse::<u64>) {
        Ok(seconds @ 1..) => Ok(Duration::from_secs(seconds.min(PING_SECONDS_MAX))),
        Ok(0) | Err(_) => Err(error!(InvalidArgument, "ping must be a positive number of seconds")),
    }
}

/// Who follows which changes.
struct Subscription {
    api: Arc<Api>,
    access_key: String,
    context: Arc<RequestContext>,
    bucket: BucketName,
    expected_owner: Option<String>,
    prefix: String,
    suffix: String,
    events: Vec<&'static str>,
    ping_interval: Duration,
}

impl Subscription {
    /// Checks the access key and its rights. Returns their scope, and the lines that report `keys`.
    async fn describe(self: &Arc<Self>, keys: Vec<ObjectKey>) -> Result<(Scope, String)> {
        let node = &self.api.node;
        // A peer without quorum would report no changes indefinitely.
        node.meta()
            .check_quorum_contact()
            .map_err(|reason| error!(ServiceUnavailable, "{reason}"))?;
        let principal = auth::refresh(node, &self.access_key).await?;
        let cluster = node.meta().cluster();
        let now = node.env().wall();
        let this = Arc::clone(self);
        let read = move |state: &dyn Source| -> Result<(Scope, String)> {
            let opened = Opened::open(state, &this.bucket, Some(principal.clone()), &this.context)?;
            opened.require(&Operation::listing(Action::ListBucket, &this.prefix, None))?;
            opened.expect_owner(EXPECTED_OWNER, this.expected_owner.as_deref())?;
            let mut lines = String::new();
            for key in keys.iter().filter(|key| key.as_str().ends_with(&this.suffix)) {
                let name = ObjectName { bucket: this.bucket.clone(), key: key.clone() };
                let current = query::current(state, &name)?;
                let event = if current.is_some() { CREATED } else { REMOVED };
                if this.events.contains(&event) {
                    lines += &format!("{}\n", message(event, &name, current.as_ref(), now)?);
                }
            }
            Ok((Scope::of(state, cluster, &principal.user().name, &opened.rights)?, lines))
        };
        node.meta().read(Freshness::Local, move |state: &dyn Source| Ok(read(state))).await?
    }
}

/// One open stream.
struct EventStream {
    subscription: Arc<Subscription>,
    /// Records the bucket and the rights with which the stream began.
    start: Cursor,
    position: Position,
    _slot: Claim,
}

impl EventStream {
    /// Waits for events, or until a ping is due.
    async fn next_lines(&mut self) -> Result<String> {
        let Subscription { api, bucket, prefix, ping_interval, .. } = &*self.subscription;
        let ping_at = api.now().after(*ping_interval);
        while !api.is_stopping() {
            let read = |ring: &Ring| ring.read(self.position, bucket, prefix, LIST_ROWS_MAX);
            let page = api.node.meta().with_change_feed(read).map_err(interrupted)?;
            self.position = page.end;
            if !page.keys.is_empty() || api.now() >= ping_at {
                let (scope, lines) = self.subscription.describe(page.keys).await?;
                self.start.position_in(&scope).map_err(interrupted)?;
                return Ok(if lines.is_empty() { PING.to_owned() } else { lines });
            }
            api.node.env().sleep_until(api.now().after(POLL_INTERVAL)).await;
        }
        Err(error!(ServiceUnavailable, "the peer is stopping"))
    }
}

fn interrupted(reset: Reset) -> Error {
    error!(ServiceUnavailable, "{reset}")
}

/// Builds an event from what a listing shows. Unlike in a webhook's event, the name has its `s3:` and
/// the key is not encoded.
fn message(
    event: &str,
    name: &ObjectName,
    current: Option<&Version>,
    now: WallTime,
) -> Result<Value> {
    let mut object = json!({ "key": name.key.as_str() });
    if let Some(version) = current {
        object["size"] = version.object.size().into();
        object["eTag"] = version.etag().into();
    }
    let mut time = Vec::new();
    fields::timestamp(current.map_or(now, |version| version.object.modified))
        .format(TimestampFormat::DateTime, &mut time)
        .map_err(|cause| error!(InternalError, "{cause}"))?;
    let bucket = name.bucket.as_str();
    Ok(json!({ "Records": [{
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": S3_REGION,
        "eventTime": String::from_utf8_lossy(&time),
        "eventName": event,
        "s3": {
            "s3SchemaVersion": "1.0",
            "bucket": { "name": bucket, "arn": format!("arn:aws:s3:::{bucket}") },
            "object": object,
        },
    }] }))
}
