//! Creates and aborts multipart uploads, and stores and lists their parts.

use protocol_api::s3::customer_key::{Nonce, ObjectKey};
use protocol_base::WallTime;
use protocol_base::limits::{LIST_ROWS_MAX, S3_PARTS_MAX};
use protocol_metadata::metadata::s3::{
    self, Algorithm, Multipart, S3Op, S3Outcome, S3Refusal, query,
};
use protocol_metadata::metadata::{ObjectName, Op, Outcome, Source};
use s3s::dto::*;

use super::{expiry, write};
use crate::s3::call::{Call, Opened};
use crate::s3::digest::{self, Digests, set_checksum};
use crate::s3::encryption::{self, Subject};
use crate::s3::error::{Result, error};
use crate::s3::payload::Payload;
use crate::s3::{describe, fields};

pub(in crate::s3) async fn create(
    call: &Call,
    input: CreateMultipartUploadInput,
) -> Result<CreateMultipartUploadOutput> {
    let mut object =
        Box::new(describe::new_object(&call.headers, Some(&input.key), input.metadata)?);
    let kind = fields::header(&call.headers, "x-amz-checksum-type")?;
    let checksum = match (digest::requested_algorithm(&call.headers)?, kind) {
        (Some(algorithm), kind) => Some((algorithm, checksum_type(algorithm, kind)?)),
        (None, Some(_)) => {
            return Err(error!(InvalidRequest, "a checksum type needs an algorithm"));
        }
        (None, None) => None,
    };
    let name = call.name(&input.key)?;
    write::precheck(call, &name, &object, &s3::Condition::default()).await?;
    encryption::begin(call, &mut object.attributes).await?;
    let op = S3Op::CreateMultipart { name: name.clone(), object, checksum };
    let Outcome::S3(S3Outcome::MultipartCreated(id)) = call.propose(Op::S3(op), None).await??
    else {
        return Err(error!(InternalError, "unexpected result type for a metadata command"));
    };
    let read = move |state: &dyn Source, _| {
        let upload = query::upload(state, &name, id)?.ok_or(S3Refusal::NoUpload)?;
        Ok(expiry::of_upload(&query::lifecycle(state, &name.bucket)?, &name.key, upload.initiated))
    };
    // The upload exists now, so the client must get its id even if this read fails.
    let (abort_date, abort_rule_id) = call.precheck(read).await.unwrap_or_default();
    let (checksum_algorithm, checksum_type) = checksum_names(checksum);
    Ok(CreateMultipartUploadOutput {
        abort_date,
        abort_rule_id,
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(fields::upload_id_text(id)),
        checksum_algorithm,
        checksum_type,
        ..Default::default()
    })
}

/// Returns the requested type of checksum, or the algorithm's default.
pub(super) fn checksum_type(
    algorithm: Algorithm,
    requested: Option<&str>,
) -> Result<s3::ChecksumType> {
    let mut kinds = [s3::ChecksumType::Composite, s3::ChecksumType::FullObject].into_iter();
    let found = kinds.find(|kind| {
        algorithm.supports(*kind)
            && requested.is_none_or(|name| name == digest::type_name(*kind).as_str())
    });
    found.ok_or_else(|| error!(InvalidRequest, "{} has no such checksum type", algorithm.name()))
}

pub(super) fn checksum_names(
    checksum: Option<(Algorithm, s3::ChecksumType)>,
) -> (Option<ChecksumAlgorithm>, Option<ChecksumType>) {
    let names = |(algorithm, kind): (Algorithm, _)| {
        (ChecksumAlgorithm::from_static(algorithm.name()), digest::type_name(kind))
    };
    checksum.map(names).unzip()
}

pub(super) fn initiator(upload: &Multipart) -> Initiator {
    let Owner { id, display_name } = fields::owner(&upload.initiator);
    Initiator { id, display_name }
}

/// The destination of a part: an existing multipart upload and a valid part number.
pub(super) struct Slot {
    name: ObjectName,
    id: u64,
    number: u32,
    algorithm: Option<Algorithm>,
    key: Option<ObjectKey>,
}

impl Slot {
    pub(super) async fn open(call: &Call, key: &str, id: &str, number: i32) -> Result<Self> {
        let number =
            u32::try_from(number).ok().filter(|number| (1..=S3_PARTS_MAX).contains(number));
        let number = number.ok_or_else(|| {
            error!(InvalidArgument, "partNumber must be from 1 to {S3_PARTS_MAX}")
        })?;
        let name = call.name(key)?;
        let id = fields::upload_id(id)?;
        let wanted = name.clone();
        let read = move |state: &dyn Source, opened: Opened| opened.upload(state, &wanted, id);
        let upload = call.precheck(read).await?;
        encryption::check_write(call).await?;
        let key = encryption::open(call, Subject::Target, &upload.object.attributes)?;
        Ok(Self {
            name,
            id,
            number,
            algorithm: upload.checksum.map(|(algorithm, _)| algorithm),
            key,
        })
    }

    /// Stores and commits the part.
    pub(super) async fn fill(self, call: &Call, mut payload: Payload) -> Result<Digests> {
        let Self { name, id, number, algorithm, key } = self;
        if let Some(algorithm) = algorithm
            && *payload.declared.algorithm.get_or_insert(algorithm) != algorithm
        {
            return Err(error!(InvalidRequest, "this upload uses {} checksums", algorithm.name()));
        }
        let of_part: fn(_) -> _ = Nonce::of_part;
        let (staged, digests) = payload.stage(call, key.as_ref().map(|key| (key, of_part))).await?;
        let mut part = s3::Part {
            number,
            root: staged.root(),
            size: staged.size(),
            upload: staged.owner(),
            md5: digests.md5,
            checksum: digests.checksum.clone(),
            modified: WallTime::default(),
        };
        key.inspect(|key| key.mask(Nonce::of_part(part.upload), &mut part.checksum));
        call.commit(S3Op::PutPart { name, id, part }, Some(staged)).await?;
        Ok(digests)
    }
}

pub(in crate::s3) async fn upload_part(
    call: &Call,
    input: UploadPartInput,
) -> Result<UploadPartOutput> {
    let payload = Payload::of_request(call, input.body, input.content_length)?;
    let slot = Slot::open(call, &input.key, &input.upload_id, input.part_number).await?;
    let digests = slot.fill(call, payload).await?;
    let e_tag = Some(ETag::Strong(hex::encode(digests.md5)));
    let mut output = UploadPartOutput { e_tag, ..Default::default() };
    set_checksum!(output, digests.checksum.as_ref().map(digest::text_of));
    Ok(output)
}

/// Decrypts the checksums of an upload's parts. Without the key that it needs, they are removed.
pub(super) fn readable_parts(
    upload: &Multipart,
    key: Option<&ObjectKey>,
    mut parts: Vec<s3::Part>,
) -> Vec<s3::Part> {
    for part in parts.iter_mut().filter(|_| upload.object.attributes.sealed_key().is_some()) {
        match key {
            Some(key) => key.mask(Nonce::of_part(part.upload), &mut part.checksum),
            None => part.checksum = None,
        }
    }
    parts
}

pub(in crate::s3) async fn parts(call: &Call, input: ListPartsInput) -> Result<ListPartsOutput> {
    let name = call.name(&input.key)?;
    let id = fields::upload_id(&input.upload_id)?;
    let after: u32 = fields::unsigned(input.part_number_marker, "the marker")?.unwrap_or(0);
    let limit = fields::unsigned(input.max_parts, "max-parts")?.unwrap_or(LIST_ROWS_MAX);
    let limit = limit.min(LIST_ROWS_MAX);
    let read = move |state: &dyn Source, opened: Opened| {
        let upload = query::upload(state, &name, id)?.ok_or(S3Refusal::NoUpload)?;
        let rules = query::lifecycle(state, &name.bucket)?;
        Ok((upload, query::parts(state, id, after, limit + 1)?, rules, opened))
    };
    let (upload, mut found, rules, opened) = call.read(read).await?;
    let (abort_date, abort_rule_id) = expiry::of_upload(&rules, &upload.key, upload.initiated);
    let is_truncated = found.len() > limit;
    found.truncate(limit);
    let key = encryption::open_if_presented(call, Subject::Target, &upload.object.attributes)?;
    let found = readable_parts(&upload, key.as_ref(), found);
    let parts = found.iter().map(|part| {
        let mut listed = Part {
            part_number: Some(fields::int(part.number)),
            e_tag: Some(ETag::Strong(hex::encode(part.md5))),
            size: Some(fields::long(part.size)),
            last_modified: Some(fields::timestamp(part.modified)),
            ..Default::default()
        };
        set_checksum!(listed, part.checksum.as_ref().map(digest::text_of));
        listed
    });
    let (checksum_algorithm, checksum_type) = checksum_names(upload.checksum);
    Ok(ListPartsOutput {
        abort_date,
        abort_rule_id,
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        initiator: Some(initiator(&upload)),
        owner: Some(fields::owner(opened.owner_of(&upload.initiator))),
        storage_class: Some(upload.object.attributes.storage_class().to_owned().into()),
        part_number_marker: Some(fields::int(after)),
        next_part_number_marker: Some(fields::int(found.last().map_or(after, |part| part.number))),
        max_parts: Some(fields::int(limit)),
        is_truncated: Some(is_truncated),
        parts: Some(parts.collect()),
        checksum_algorithm,
        checksum_type,
        ..Default::default()
    })
}

pub(in crate::s3) async fn abort(
    call: &Call,
    input: AbortMultipartUploadInput,
) -> Result<AbortMultipartUploadOutput> {
    let name = call.name(&input.key)?;
    let id = fields::upload_id(&input.upload_id)?;
    if let Err(failure) = call.commit(S3Op::AbortMultipart { name: name.clone(), id }, None).await {
        // Amazon accepts the abort of a completed upload, and leaves its object alone.
        let read = move |state: &dyn Source, _| Ok(query::completed(state, &name, id)?.is_some());
        if !matches!(call.read(read).await, Ok(true)) {
            return Err(failure);
        }
    }
    Ok(AbortMultipartUploadOutput::default())
}
