//! Completes a multipart upload. Repeating a completion returns the same result.

use std::time::Duration;

use axum::http::HeaderMap;
use futures::FutureExt as _;
use node_peer::objects::s3::assemble;
use node_runtime::env::Env;
use protocol_api::s3::customer_key::Nonce;
use protocol_api::s3::encode_path;
use protocol_base::Cid;
use protocol_base::limits::S3_PARTS_MAX;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::s3::{
    Algorithm, Assembly, Attributes, Checksum, ChecksumType, ListedPart, Multipart, Origin, Part,
    PutObject, S3Op, Version, VersionId, query, select_parts,
};
use protocol_metadata::metadata::{ObjectName, Source};
use s3s::dto::{
    CompleteMultipartUploadInput as Input, CompleteMultipartUploadOutput as Output, CompletedPart,
    ETag,
};

use super::{expiry, multipart, write};
use crate::common::body_hasher::Absorb as _;
use crate::s3::call::{Call, Opened};
use crate::s3::digest::{self, Declared, Hasher, get_checksum, set_checksum};
use crate::s3::encryption::{self, Subject};
use crate::s3::error::{Result, error};
use crate::s3::fields;

/// If a completion takes longer than this, the peer starts the response and pads it with
/// whitespace, so that the client does not time out. Such a response has no version id, because the
/// headers have already been sent.
const KEEP_ALIVE_AFTER: Duration = Duration::from_secs(20);

pub(in crate::s3) async fn complete(call: &Call, input: Input) -> Result<Output> {
    // Rejects a checksum header of an unknown algorithm, which `input` would omit.
    Declared::of(&call.headers)?;
    let env = call.node.env();
    let mut work = run(call.clone(), input).boxed();
    tokio::select! {
        biased; // a result beats the deadline
        result = &mut work => return result,
        () = env.sleep_until(env.now().after(KEEP_ALIVE_AFTER)) => {}
    }
    let future = work.map(|result| result.map_err(|error| error.0)).boxed();
    Ok(Output { future: Some(future), ..Default::default() })
}

async fn run(call: Call, mut input: Input) -> Result<Output> {
    let listed = input.multipart_upload.take().and_then(|upload| upload.parts).unwrap_or_default();
    let listed: Vec<ListedPart> = listed.iter().map(listed_part).collect::<Result<_>>()?;
    if listed.is_empty() {
        return Err(error!(MalformedXML, "the request must list at least one part"));
    }
    let name = call.name(&input.key)?;
    let id = fields::upload_id(&input.upload_id)?;
    let md5 = md5_of_parts(&listed);
    let failure = match commit(&call, &name, id, &listed).await {
        Ok(output) => return Ok(output),
        Err(failure) => failure,
    };
    // An earlier or a concurrent attempt may have succeeded.
    let wanted = name.clone();
    let read = move |state: &dyn Source, opened: Opened| {
        let version = query::completed(state, &wanted, id)?;
        let version = SharedHistory::new(state, &opened.rights).filter(&wanted.key, version)?;
        let version = version.filter(|version| version.attributes.md5 == md5);
        // The response confirms the content, so it is only for its writer and its readers.
        let user = opened.principal.as_ref().map_or("anonymous", |it| it.user().name.as_str());
        let version = version.filter(|Version { object, .. }| {
            object.owner.as_str() == user
                || opened.rights.check_comparison(wanted.key.as_str(), Some(&object.tags)).is_ok()
        });
        Ok(version.map(|version| (version, opened.config.versioning.is_configured())))
    };
    let Ok(Some((mut version, is_versioned))) = call.read(read).await else { return Err(failure) };
    let Some(root) = version.object.content.as_ref().map(|content| content.root) else {
        return Err(failure);
    };
    // The response confirms the request's customer key, so it must be the object's.
    match encryption::open_if_presented(&call, Subject::Target, &version.attributes)? {
        Some(key) => key.mask(Nonce::WHOLE, &mut version.attributes.checksum),
        None if version.attributes.sealed_key().is_some() => version.attributes.checksum = None,
        None => {}
    }
    let id = (is_versioned && version.id() != VersionId::NULL).then(|| version.id().to_string());
    Ok(output(&call, &name, &version.attributes, &root, id))
}

async fn commit(call: &Call, name: &ObjectName, id: u64, listed: &[ListedPart]) -> Result<Output> {
    let wanted = name.clone();
    let read = move |state: &dyn Source, opened: Opened| {
        let upload = opened.upload(state, &wanted, id)?;
        Ok((upload, query::parts(state, id, 0, S3_PARTS_MAX as usize)?))
    };
    let (upload, stored) = call.read(read).await?;
    encryption::check_write(call).await?;
    let key = encryption::open_if_presented(call, Subject::Target, &upload.object.attributes)?;
    let is_sealed = upload.object.attributes.sealed_key().is_some();
    let has_checksums =
        upload.checksum.is_some() || listed.iter().any(|part| part.checksum.is_some());
    if is_sealed && key.is_none() && has_checksums {
        return Err(encryption::key_needed());
    }
    let parts =
        select_parts(&multipart::readable_parts(&upload, key.as_ref(), stored.clone()), listed)?;
    let total: u64 = parts.iter().map(|part| part.size).sum();
    if fields::size(&call.headers, "x-amz-mp-object-size")?.is_some_and(|size| size != total) {
        return Err(error!(
            InvalidRequest,
            "the parts have {total} bytes, not x-amz-mp-object-size"
        ));
    }
    let (checksum, checksum_type) = verified_checksum(&call.headers, &upload, &parts)?.unzip();
    let mut object = upload.object;
    let condition = fields::condition(&call.headers)?;
    let rules = write::precheck(call, name, &object, &condition).await?;

    let mut parts = stored;
    parts.retain(|part| listed.binary_search_by_key(&part.number, |listed| listed.number).is_ok());
    let (staged, manifest) = Box::pin(assemble(call.node.objects(), &parts, is_sealed)).await?;
    let count = u32::try_from(parts.len()).unwrap_or(S3_PARTS_MAX);
    object.attributes = Attributes {
        md5: md5_of_parts(listed),
        checksum,
        checksum_type: checksum_type.unwrap_or_default(),
        assembly: Some(Assembly { upload_id: id, parts: count, manifest }),
        ..object.attributes
    };
    let tags = object.tags.clone();
    let attributes = object.attributes.clone();
    key.inspect(|key| key.mask(Nonce::WHOLE, &mut object.attributes.checksum));
    let root = staged.root();
    let size = staged.size();
    let upload = staged.owner();
    let origin = Origin::Multipart(id);
    let put = PutObject { name: name.clone(), root, size, upload, object, condition, origin };
    let info = call.commit(S3Op::Put(Box::new(put)), Some(staged)).await?;
    let expiration =
        info.and_then(|info| expiry::of_object(&rules, &name.key, &tags, size, info.modified));
    Ok(Output { expiration, ..output(call, name, &attributes, &root, fields::reported_id(info)) })
}

fn listed_part(part: &CompletedPart) -> Result<ListedPart> {
    let number = part.part_number.and_then(|number| u32::try_from(number).ok());
    let (Some(number), Some(etag)) = (number, &part.e_tag) else {
        return Err(error!(MalformedXML, "each part needs a PartNumber and an ETag"));
    };
    let checksums = [
        &part.checksum_crc32,
        &part.checksum_crc32c,
        &part.checksum_crc64nvme,
        &part.checksum_sha1,
        &part.checksum_sha256,
    ];
    if checksums.into_iter().flatten().count() > 1 {
        return Err(error!(InvalidRequest, "part {number} can have only one checksum"));
    }
    let checksum = get_checksum!(part).map(digest::parse);
    Ok(ListedPart { number, etag: etag.value().to_owned(), checksum })
}

/// Returns the MD5 of the listed parts' MD5 digests, or `None` if a part's ETag is not an MD5.
fn md5_of_parts(listed: &[ListedPart]) -> Option<[u8; 16]> {
    let mut hasher = Hasher::new(None);
    for part in listed {
        hasher.absorb(&u128::from_str_radix(&part.etag, 16).ok()?.to_be_bytes());
    }
    Some(hasher.finish().md5)
}

/// Derives the object's checksum from those of its parts, and compares it with the client's.
fn verified_checksum(
    headers: &HeaderMap,
    upload: &Multipart,
    parts: &[Part],
) -> Result<Option<(Checksum, ChecksumType)>> {
    let declared = Algorithm::ALL.into_iter().find_map(|algorithm| {
        Some((algorithm, fields::header(headers, digest::header_name(algorithm)).ok()??))
    });
    let requested = fields::header(headers, "x-amz-checksum-type")?;
    let (algorithm, kind) = match (upload.checksum, &declared) {
        (Some(checksum), _) => checksum,
        (None, Some((algorithm, _))) => {
            (*algorithm, multipart::checksum_type(*algorithm, requested)?)
        }
        (None, None) => return Ok(None),
    };
    if requested.is_some_and(|requested| requested != digest::type_name(kind).as_str()) {
        return Err(error!(BadDigest, "the upload was started with another checksum type"));
    }
    let actual = combine(algorithm, kind, parts)
        .ok_or_else(|| error!(InvalidRequest, "a part has no {} checksum", algorithm.name()))?;
    if let Some((algorithm, text)) = declared {
        let digest = text.strip_suffix(&format!("-{}", parts.len())).unwrap_or(text);
        if digest::parse((algorithm, digest.to_owned())) != actual {
            return Err(error!(BadDigest, "the object does not match its {}", algorithm.name()));
        }
    }
    Ok(Some((actual, kind)))
}

fn combine(algorithm: Algorithm, kind: ChecksumType, parts: &[Part]) -> Option<Checksum> {
    let mut composite = Hasher::new(Some(algorithm));
    let mut whole = Hasher::digest(Some(algorithm), &[]).checksum?;
    for part in parts {
        let checksum = part.checksum.as_ref().filter(|each| each.algorithm == algorithm)?;
        match kind {
            ChecksumType::Composite => composite.absorb(&checksum.digest),
            ChecksumType::FullObject => whole = whole.concat(checksum, part.size)?,
        }
    }
    if kind == ChecksumType::Composite { composite.finish().checksum } else { Some(whole) }
}

fn output(
    call: &Call,
    name: &ObjectName,
    attributes: &Attributes,
    root: &Cid,
    id: Option<String>,
) -> Output {
    let mut output = Output {
        location: Some(format!("{}/{}", call.bucket_url, encode_path(name.key.as_str()))),
        bucket: Some(name.bucket.to_string()),
        key: Some(name.key.to_string()),
        e_tag: Some(ETag::Strong(attributes.etag(root))),
        version_id: id,
        checksum_type: digest::object_checksum_type(attributes),
        ..Default::default()
    };
    set_checksum!(output, digest::object_checksum(attributes));
    output
}
