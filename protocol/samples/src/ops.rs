//! Builds the metadata commands that have many fields, of which a test sets only a few.

use protocol_metadata::metadata::{
    BucketName, Content, ContentType, ObjectKey, ObjectName, Op, Precondition, Tags,
};

/// Stores a private object without tags or conditions, in a bucket that must exist.
pub fn put(bucket: BucketName, key: ObjectKey, content: Content) -> Op {
    let (tags, precondition) = Default::default();
    Op::Put { bucket, key, content, tags, public: false, precondition, create_bucket: false }
}

/// Like [`put`], but creates a missing bucket.
pub fn put_creating(bucket: BucketName, key: ObjectKey, content: Content) -> Op {
    let (tags, precondition) = Default::default();
    Op::Put { bucket, key, content, tags, public: false, precondition, create_bucket: true }
}

pub fn copy(from: ObjectName, to: ObjectName) -> Op {
    let (version, from_precondition, to_precondition, tags, content_type) = Default::default();
    Op::Copy { from, version, to, from_precondition, to_precondition, tags, content_type }
}

pub fn rename(from: ObjectName, to: ObjectName) -> Op {
    let (from_precondition, to_precondition) = Default::default();
    Op::Move { from, to, from_precondition, to_precondition }
}

pub fn set_object(
    bucket: BucketName,
    key: ObjectKey,
    tags: Option<Tags>,
    content_type: Option<ContentType>,
    public: Option<bool>,
) -> Op {
    Op::SetObject { bucket, key, tags, content_type, public, precondition: Precondition::default() }
}

pub fn set_public(bucket: BucketName, key: ObjectKey, is_public: bool) -> Op {
    set_object(bucket, key, None, None, Some(is_public))
}

pub fn keep_versions(name: BucketName, count: Option<u32>) -> Op {
    let keep_versions = Some(count);
    Op::SetBucket { name, owner: None, keep_versions, quota_bytes: None, quota_objects: None }
}

pub fn quota_bytes(name: BucketName, bytes: Option<u64>) -> Op {
    let quota_bytes = Some(bytes);
    Op::SetBucket { name, owner: None, keep_versions: None, quota_bytes, quota_objects: None }
}
