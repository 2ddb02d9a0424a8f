//! Builds the HTTP request that delivers events: S3's event message, signed with the headers of the
//! Standard Webhooks scheme.

use core::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_base::date::extended_format;
use protocol_base::{Prng, WallTime};
use serde_json::{Value, json};

use super::{Event, WebhookSecret};
use crate::metadata::name::UserName;
use crate::metadata::s3::S3_REGION;

const RETRY_MS_MIN: u64 = 250;

/// Maximum delay between delivery attempts, and so the longest that a recovered receiver waits for its backlog.
const RETRY_MS_MAX: u64 = 30_000;

/// The characters that S3 encodes in the key of an event.
const KEY_ENCODED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');

/// The headers and the body of one delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedRequest {
    pub headers: Vec<(&'static str, String)>,
    pub body: String,
}

impl SignedRequest {
    /// Builds the request for consecutive events, of which the first has this `position`.
    #[must_use]
    pub fn new(secret: &WebhookSecret, position: u64, events: &[Event], now: WallTime) -> Self {
        let records: Vec<Value> = events.iter().map(record).collect();
        let body = json!({ "Records": records }).to_string();
        // A position is reused after a disaster recovery, but a log index is not.
        let index = events.last().map_or(0, |event| event.index);
        let id = format!("{index}-{position}-{}", events.len());
        let timestamp = (now.as_unix_millis() / 1000).to_string();
        let headers = vec![
            ("content-type", "application/json".to_owned()),
            ("webhook-signature", secret.sign(&id, &timestamp, &body)),
            ("webhook-id", id),
            ("webhook-timestamp", timestamp),
        ];
        Self { headers, body }
    }
}

impl WebhookSecret {
    /// Returns the `webhook-signature` of a request with this `webhook-id` and `webhook-timestamp`.
    #[must_use]
    pub fn sign(&self, id: &str, timestamp: &str, body: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        let tag = hmac::sign(&key, format!("{id}.{timestamp}.{body}").as_bytes());
        format!("v1,{}", STANDARD.encode(tag))
    }

    /// Parses the text that [`Self::expose`] returns.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Some(Self(STANDARD.decode(text.strip_prefix("whsec_")?).ok()?.try_into().ok()?))
    }
}

fn record(event: &Event) -> Value {
    let key = utf8_percent_encode(event.key.as_str(), KEY_ENCODED).to_string().replace("%20", "+");
    let sequencer = format!("{:016X}", event.index);
    let mut object = json!({ "key": key, "sequencer": sequencer });
    if let Some((size, etag)) = &event.content {
        object["size"] = (*size).into();
        object["eTag"] = etag.as_str().into();
    }
    if let Some(version) = event.version {
        object["versionId"] = version.to_string().into();
    }
    // Amazon gives this name for an event without a client, and validators accept no other.
    let source = event.source.map_or_else(|| "s3.amazonaws.com".into(), |it| it.to_string());
    let mut record = json!({
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": S3_REGION,
        "eventTime": extended_format(event.at),
        "eventName": event.kind.name(),
        "userIdentity": { "principalId": event.user.as_ref().map_or("shoal:system", UserName::as_str) },
        "requestParameters": { "sourceIPAddress": source },
        "responseElements": { "x-amz-request-id": sequencer, "x-amz-id-2": "" },
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": event.rule,
            "bucket": {
                "name": event.bucket.as_str(),
                "ownerIdentity": { "principalId": event.bucket_owner.as_str() },
                "arn": format!("arn:aws:s3:::{}", event.bucket),
            },
            "object": object,
        },
    });
    if event.dropped_before > 0 {
        record["shoalDroppedBefore"] = event.dropped_before.into();
    }
    record
}

/// Returns the pause after this many failures in a row. It doubles, and its second half is random.
#[must_use]
pub fn retry_delay(failures: u32, prng: &mut Prng) -> Duration {
    let longest = (RETRY_MS_MIN << failures.saturating_sub(1).min(16)).min(RETRY_MS_MAX);
    Duration::from_millis(longest / 2 + prng.below(longest / 2))
}
