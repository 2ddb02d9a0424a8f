//! Writes documents, and requests their texts in place of the content indexer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use node_peer::objects::{Change, Description};
use node_peer::texts::{REQUEST_ROOTS_MAX, TextRequest};
use node_peer::{Node, UploadOptions};
use node_services::meta::Freshness;
use protocol_base::{Cid, Fault};
use protocol_federation::text::Tools;
use protocol_metadata::metadata::{
    BucketName, BucketSetting, ListQuery, ObjectKey, ObjectName, Op, Precondition, SettingOp,
    Source, query,
};
use protocol_samples::ops;

use crate::scenario::cluster::Host;
use crate::scenario::requests::{actor, new_request};
use crate::{Clock, SimEnv};

/// Timeout of a request.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// The pause between two rounds of requests for texts.
const ROUND_PAUSE: Duration = Duration::from_millis(250);

pub fn bucket(name: &str) -> BucketName {
    BucketName::new(name).expect("the name is valid")
}

/// Returns an object's name. A key that ends in `.png` is a picture, which needs OCR.
pub fn name(bucket_name: &str, key: &str) -> ObjectName {
    ObjectName { bucket: bucket(bucket_name), key: ObjectKey::new(key).expect("the key is valid") }
}

pub fn set_indexed(name: &str, is_on: bool) -> Op {
    Op::Setting(SettingOp::Bucket {
        name: bucket(name),
        setting: BucketSetting::IndexContents(is_on),
    })
}

pub fn rename(from: ObjectName, to: ObjectName) -> Op {
    ops::rename(from, to)
}

pub fn delete(name: ObjectName) -> Op {
    Op::Delete { bucket: name.bucket, key: name.key, precondition: Precondition::default() }
}

pub async fn propose(node: Node<SimEnv>, op: Op) -> Result<(), Fault> {
    node.meta().propose(op, actor(), TIMEOUT).await.map(drop)
}

/// Stores an object, and returns its root.
pub async fn put(node: Node<SimEnv>, name: ObjectName, content: Bytes) -> Result<Cid, Fault> {
    let request = new_request(node.env());
    let change = Change { actor: actor(), request, name, precondition: Precondition::default() };
    let body = stream::iter([Ok::<_, Fault>(content)]);
    let put = node.put_object(change, Description::default(), body, UploadOptions::default());
    Ok(Box::pin(put).await?.root)
}

/// Returns a request for each object on the first page of each indexed bucket.
pub async fn wanted(node: &Node<SimEnv>, freshness: Freshness) -> Result<Vec<TextRequest>, Fault> {
    let read = node.meta().read(freshness, |state: &dyn Source| {
        let mut wanted = Vec::new();
        for bucket in query::content_buckets(state)? {
            for named in query::list(state, &bucket, &ListQuery::default())?.objects {
                let Some(content) = named.object.content else { continue };
                let is_picture = named.name.key.as_str().ends_with(".png");
                let needs = if is_picture { Tools::OCR } else { Tools::NONE };
                wanted.push(TextRequest { root: content.root, size: content.size, needs });
            }
        }
        Ok(wanted)
    });
    read.await
}

/// Makes a host request every text that it needs, across restarts, until the run ends.
pub async fn follow(host: Arc<Host>, clock: Clock) {
    loop {
        host.call(TIMEOUT, request_all).await;
        clock.sleep(ROUND_PAUSE).await;
    }
}

async fn request_all(node: Node<SimEnv>) -> Result<(), Fault> {
    let wanted = wanted(&node, Freshness::Local).await?;
    for batch in wanted.chunks(REQUEST_ROOTS_MAX) {
        node.texts().request(batch).await?;
    }
    Ok(())
}
