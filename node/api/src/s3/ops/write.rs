//! Writes an object from a request body or a browser form.

use std::sync::Arc;

use axum::http::HeaderMap;
use node_peer::objects::s3::Staged;
use protocol_api::s3::customer_key::{Nonce, ObjectKey};
use protocol_metadata::metadata::s3::{
    Attributes, ChecksumType, Condition, LifecycleRule, NewObject, Origin, PutObject, S3Op,
    S3Refusal, check_schema, query,
};
use protocol_metadata::metadata::{ObjectName, Source};
use s3s::dto::{ETag, PostObjectInput, PostObjectOutput, PutObjectInput, PutObjectOutput, Tagging};
use s3s::xml;

use super::{expiry, tagging};
use crate::s3::call::{Call, Opened};
use crate::s3::digest::{self, set_checksum};
use crate::s3::error::{Result, error};
use crate::s3::payload::Payload;
use crate::s3::{describe, encryption, fields, screen, wanted};

pub(in crate::s3) async fn put(call: &Call, input: PutObjectInput) -> Result<PutObjectOutput> {
    let object = describe::new_object(&call.headers, Some(&input.key), input.metadata)?;
    let payload = Payload::of_request(call, input.body, input.content_length)?;
    store(call, call.name(&input.key)?, object, payload).await
}

pub(in crate::s3) async fn post(
    call: &mut Call,
    input: PostObjectInput,
) -> Result<PostObjectOutput> {
    let form = call.form.take().ok_or_else(|| error!(MalformedPOSTRequest, "invalid form"))?;
    // Replace the request's headers with the form's fields. The signed policy covers only the
    // fields, not the request's own headers and query.
    call.headers = HeaderMap::new();
    for (name, value) in &form.fields {
        let name = if name == "acl" { "x-amz-acl" } else { name };
        screen::check_field("PutObject", name, value.as_bytes())?;
        if ["x-amz-", "content-", "if-"].iter().any(|prefix| name.starts_with(prefix))
            || describe::CONTENT_HEADERS.contains(&name)
        {
            fields::insert_header(&mut call.headers, name, value)?;
        }
    }
    call.wanted.subject.clone_from(&input.key);
    call.context = Arc::new(wanted::with_headers(&call.context, &call.headers)?);
    call.check_expected_owner().await?;
    // A guess from the file name could give a type that the signed policy does not allow.
    let mut object = describe::new_object(&call.headers, None, None)?;
    if let Some(document) = form.fields.get("tagging") {
        check_schema(document.as_bytes())?;
        let parsed =
            xml::Deserialize::deserialize(&mut xml::Deserializer::new(document.as_bytes()));
        let parsed: Tagging = parsed.map_err(|reason| error!(MalformedXML, "tagging: {reason}"))?;
        object.tags = tagging::parse(parsed, describe::OBJECT_TAGS_MAX)?;
    }
    let name = call.name(&input.key)?;
    let payload = Payload::of_request(call, input.body, input.content_length)?;
    let PutObjectOutput { e_tag, version_id, expiration, .. } =
        store(call, name, object, payload).await?;
    let quoted = e_tag.as_ref().map(|etag| format!("\"{}\"", etag.value()));
    for (name, value) in
        [("etag", quoted), ("x-amz-version-id", version_id), ("x-amz-expiration", expiration)]
    {
        if let Some(value) = value {
            call.set_header(name, &value)?;
        }
    }
    Ok(PostObjectOutput { e_tag, ..Default::default() })
}

/// Stores and commits an object.
async fn store(
    call: &Call,
    name: ObjectName,
    mut object: NewObject,
    payload: Payload,
) -> Result<PutObjectOutput> {
    let condition = fields::condition(&call.headers)?;
    let rules = precheck(call, &name, &object, &condition).await?;
    let key = encryption::begin(call, &mut object.attributes).await?;
    let (staged, attributes) = stage(call, payload, key.as_ref(), &mut object.attributes).await?;
    let key = name.key.clone();
    let tags = object.tags.clone();
    let root = staged.root();
    let size = staged.size();
    let upload = staged.owner();
    let put = PutObject { name, root, size, upload, object, condition, origin: Origin::Body };
    let info = call.commit(S3Op::Put(Box::new(put)), Some(staged)).await?;
    let mut output = PutObjectOutput {
        e_tag: Some(ETag::Strong(attributes.etag(&root))),
        version_id: fields::reported_id(info),
        checksum_type: digest::object_checksum_type(&attributes),
        expiration: info
            .and_then(|info| expiry::of_object(&rules, &key, &tags, size, info.modified)),
        ..Default::default()
    };
    set_checksum!(output, digest::object_checksum(&attributes));
    Ok(output)
}

/// Stores the content of an object that has no parts, and describes it in `attributes`. Returns them
/// as the client sees them.
pub(super) async fn stage(
    call: &Call,
    payload: Payload,
    key: Option<&ObjectKey>,
    attributes: &mut Attributes,
) -> Result<(Staged, Attributes)> {
    let whole: fn(_) -> _ = |_| Nonce::WHOLE;
    let (staged, digests) = payload.stage(call, key.map(|key| (key, whole))).await?;
    (attributes.md5, attributes.checksum) = (Some(digests.md5), digests.checksum);
    (attributes.checksum_type, attributes.assembly) = (ChecksumType::FullObject, None);
    let reported = attributes.clone();
    key.inspect(|key| key.mask(Nonce::WHOLE, &mut attributes.checksum));
    Ok((staged, reported))
}

/// Rejects a write that would fail to commit, before any data is stored. Returns the bucket's
/// lifecycle rules, which the response needs.
pub(super) async fn precheck(
    call: &Call,
    name: &ObjectName,
    object: &NewObject,
    condition: &Condition,
) -> Result<Vec<LifecycleRule>> {
    let name = name.clone();
    let condition = condition.clone();
    let needs_lock = object.attributes.legal_hold || object.attributes.retention.is_some();
    // The rest of a multipart object was checked when its upload was created.
    let new =
        call.params.get("uploadId").is_none().then(|| (object.clone(), call.wanted.source.clone()));
    call.precheck(move |state: &dyn Source, opened: Opened| {
        if let Some((object, source)) = &new {
            let checked = opened.rights.check_write(&object.described(&name.key, source.as_ref()));
            checked.map_err(|refusal| opened.refused(refusal))?;
        }
        if needs_lock && !opened.config.object_lock {
            return Err(S3Refusal::LockNotEnabled.into());
        }
        if condition != Condition::default() {
            opened.allow_condition(state, &name.key, &condition)?;
            condition.check(&name, query::current(state, &name)?.as_ref())?;
        }
        Ok(query::lifecycle(state, &name.bucket)?)
    })
    .await
}
