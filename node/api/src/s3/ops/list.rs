//! Lists a bucket's objects, versions and multipart uploads.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::utf8_percent_encode;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::s3::{PageQuery, Version, query as s3_query};
use protocol_metadata::metadata::{ListQuery, Source, query};
use s3s::dto::*;
use s3s::xml::{SerResult, Serializer};

use super::multipart;
use crate::s3::call::{Call, Opened};
use crate::s3::error::{Result, error};
use crate::s3::{digest, fields};

/// The parameters that all listings share.
struct ListParams {
    query: PageQuery,
    encoding: Option<EncodingType>,
}

impl ListParams {
    fn parse(call: &Call, marker: Option<&str>, limit: Option<i32>) -> Result<Self> {
        let text = |name| call.params.get(name).unwrap_or_default().to_owned();
        let encoding = match call.params.get("encoding-type") {
            Some(EncodingType::URL) => Some(EncodingType::from_static(EncodingType::URL)),
            None | Some("") => None,
            Some(_) => return Err(error!(InvalidArgument, "encoding-type must be url")),
        };
        let query = PageQuery {
            prefix: text("prefix"),
            delimiter: text("delimiter"),
            key_marker: marker.unwrap_or_default().to_owned(),
            limit: fields::unsigned(limit, "the page size")?.unwrap_or(LIST_ROWS_MAX),
        };
        Ok(Self { query, encoding })
    }

    fn encode(&self, text: &str) -> String {
        match self.encoding {
            Some(_) => utf8_percent_encode(text, fields::URL_ESCAPED).to_string(),
            None => text.to_owned(),
        }
    }

    fn delimiter(&self) -> Option<String> {
        (!self.query.delimiter.is_empty()).then(|| self.encode(&self.query.delimiter))
    }

    fn prefixes(&self, prefixes: &[String]) -> Vec<CommonPrefix> {
        prefixes.iter().map(|prefix| CommonPrefix { prefix: Some(self.encode(prefix)) }).collect()
    }

    /// Returns a page of current objects, its common prefixes, and where the next page starts.
    async fn objects(
        &self,
        call: &Call,
        with_owner: bool,
    ) -> Result<(Vec<Object>, Vec<CommonPrefix>, Option<String>)> {
        let PageQuery { prefix, delimiter, key_marker, limit } = self.query.with_folded_marker();
        let after = Some(key_marker).filter(|marker| !marker.is_empty());
        let wanted = ListQuery { prefix, delimiter: Some(delimiter), after, owner: None, limit };
        let read = move |state: &dyn Source, opened: Opened| {
            let bucket = &opened.bucket.name;
            let page = query::list(state, bucket, &wanted)?;
            let mut rows = Vec::with_capacity(page.objects.len());
            for named in page.objects {
                let key = named.name.key;
                rows.push((s3_query::with_attributes(state, bucket, &key, named.object)?, key));
            }
            Ok((rows, page.prefixes, page.next, opened))
        };
        let (rows, prefixes, next, opened) = call.read(read).await?;
        let objects = rows.iter().map(|(version, key)| Object {
            key: Some(self.encode(key.as_str())),
            e_tag: version.etag().map(ETag::Strong),
            size: Some(fields::long(version.object.size())),
            last_modified: Some(fields::timestamp(version.object.modified)),
            owner: with_owner.then(|| fields::owner(opened.owner_of(&version.object.owner))),
            storage_class: Some(version.attributes.storage_class().to_owned().into()),
            checksum_algorithm: algorithms(version),
            checksum_type: digest::object_checksum_type(&version.attributes),
            restore_status: None,
        });
        Ok((objects.collect(), self.prefixes(&prefixes), next))
    }
}

fn algorithms(version: &Version) -> Option<Vec<ChecksumAlgorithm>> {
    let checksum = version.attributes.checksum.as_ref()?;
    Some(vec![ChecksumAlgorithm::from_static(checksum.algorithm.name())])
}

pub(in crate::s3) async fn v1(call: &Call, input: ListObjectsInput) -> Result<ListObjectsOutput> {
    let listing = ListParams::parse(call, input.marker.as_deref(), input.max_keys)?;
    let (objects, prefixes, next) = listing.objects(call, true).await?;
    Ok(ListObjectsOutput {
        name: Some(input.bucket),
        prefix: Some(listing.encode(&listing.query.prefix)),
        marker: Some(listing.encode(&listing.query.key_marker)),
        delimiter: listing.delimiter(),
        max_keys: Some(fields::int(listing.query.limit)),
        is_truncated: Some(next.is_some()),
        next_marker: next.map(|next| listing.encode(&next)),
        contents: Some(objects),
        common_prefixes: Some(prefixes),
        encoding_type: listing.encoding,
        ..Default::default()
    })
}

pub(in crate::s3) async fn v2(
    call: &Call,
    input: ListObjectsV2Input,
) -> Result<ListObjectsV2Output> {
    let decode = |token: &str| {
        let marker = URL_SAFE_NO_PAD.decode(token).ok().and_then(|key| String::from_utf8(key).ok());
        marker.ok_or_else(|| error!(InvalidArgument, "the continuation token is invalid"))
    };
    let token = input.continuation_token.as_deref().filter(|token| !token.is_empty());
    let marker = token.map(decode).transpose()?.or(input.start_after.clone());
    let listing = ListParams::parse(call, marker.as_deref(), input.max_keys)?;
    let (objects, prefixes, next) = listing.objects(call, input.fetch_owner == Some(true)).await?;
    Ok(ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: Some(listing.encode(&listing.query.prefix)),
        start_after: input.start_after.map(|key| listing.encode(&key)),
        delimiter: listing.delimiter(),
        max_keys: Some(fields::int(listing.query.limit)),
        key_count: Some(fields::int(objects.len() + prefixes.len())),
        continuation_token: input.continuation_token,
        is_truncated: Some(next.is_some()),
        next_continuation_token: next.map(|next| URL_SAFE_NO_PAD.encode(next)),
        contents: Some(objects),
        common_prefixes: Some(prefixes),
        encoding_type: listing.encoding,
        ..Default::default()
    })
}

pub(in crate::s3) async fn versions(
    call: &Call,
    input: ListObjectVersionsInput,
) -> Result<ListObjectVersionsOutput> {
    let listing = ListParams::parse(call, input.key_marker.as_deref(), input.max_keys)?;
    let id = fields::version_id(input.version_id_marker.as_deref().filter(|id| !id.is_empty()))?;
    if id.is_some() && listing.query.key_marker.is_empty() {
        return Err(error!(InvalidArgument, "version-id-marker needs key-marker"));
    }
    let wanted = listing.query.with_folded_marker();
    let read = move |state: &dyn Source, opened: Opened| {
        let history = SharedHistory::new(state, &opened.rights);
        let page = s3_query::versions(&history, &opened.bucket.name, &wanted, id);
        history.check_cost()?;
        Ok((page?, opened))
    };
    let (page, opened) = call.read(read).await?;
    // Clients expect versions and delete markers interleaved in order, but `s3s` keeps them in
    // separate lists, so serialize them here.
    let mut entries = Vec::new();
    for (key, (version, is_newest)) in &page.rows {
        let owner = fields::owner(opened.owner_of(&version.object.owner));
        write_version(&mut entries, listing.encode(key.as_str()), version, owner, *is_newest)
            .map_err(|reason| error!(InternalError, "{reason}"))?;
    }
    call.appendix.set(String::from_utf8_lossy(&entries).into_owned());
    let last = page.rows.last().filter(|(key, _)| page.next.as_deref() == Some(key.as_str()));
    Ok(ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: Some(listing.encode(&listing.query.prefix)),
        key_marker: Some(listing.encode(&listing.query.key_marker)),
        version_id_marker: Some(input.version_id_marker.unwrap_or_default()),
        delimiter: listing.delimiter(),
        max_keys: Some(fields::int(listing.query.limit)),
        is_truncated: Some(page.next.is_some()),
        next_key_marker: page.next.as_deref().map(|next| listing.encode(next)),
        next_version_id_marker: last.map(|(_, (version, _))| version.id().to_string()),
        common_prefixes: Some(listing.prefixes(&page.prefixes)),
        encoding_type: listing.encoding,
        ..Default::default()
    })
}

/// Appends a `Version` or `DeleteMarker` element to `xml`.
fn write_version(
    xml: &mut Vec<u8>,
    key: String,
    version: &Version,
    owner: Owner,
    is_newest: bool,
) -> SerResult {
    let key = Some(key);
    let owner = Some(owner);
    let is_latest = Some(is_newest);
    let last_modified = Some(fields::timestamp(version.object.modified));
    let version_id = Some(version.id().to_string());
    let Some(etag) = version.etag() else {
        let marker = DeleteMarkerEntry { key, is_latest, last_modified, owner, version_id };
        return Serializer::new(xml).content("DeleteMarker", &marker);
    };
    let class = version.attributes.storage_class().to_owned().into();
    let entry = ObjectVersion {
        key,
        is_latest,
        last_modified,
        owner,
        version_id,
        e_tag: Some(ETag::Strong(etag)),
        size: Some(fields::long(version.object.size())),
        storage_class: Some(class),
        checksum_algorithm: algorithms(version),
        checksum_type: digest::object_checksum_type(&version.attributes),
        restore_status: None,
    };
    Serializer::new(xml).content("Version", &entry)
}

pub(in crate::s3) async fn uploads(
    call: &Call,
    input: ListMultipartUploadsInput,
) -> Result<ListMultipartUploadsOutput> {
    let listing = ListParams::parse(call, input.key_marker.as_deref(), input.max_uploads)?;
    let id = input.upload_id_marker.as_deref().filter(|id| !id.is_empty()).map(fields::upload_id);
    let id = id.transpose().map_err(|_| error!(InvalidArgument, "upload-id-marker is invalid"))?;
    let wanted = listing.query.with_folded_marker();
    let read = move |state: &dyn Source, opened: Opened| {
        let page = s3_query::uploads(state, &opened.bucket.name, &wanted, id)?;
        Ok((page, opened))
    };
    let (page, opened) = call.read(read).await?;
    let uploads = page.rows.iter().map(|(key, upload)| {
        let (checksum_algorithm, checksum_type) = multipart::checksum_names(upload.checksum);
        MultipartUpload {
            key: Some(listing.encode(key.as_str())),
            upload_id: Some(fields::upload_id_text(upload.id)),
            initiated: Some(fields::timestamp(upload.initiated)),
            initiator: Some(multipart::initiator(upload)),
            owner: Some(fields::owner(opened.owner_of(&upload.initiator))),
            storage_class: Some(upload.object.attributes.storage_class().to_owned().into()),
            checksum_algorithm,
            checksum_type,
        }
    });
    let last = page.rows.last().filter(|(key, _)| page.next.as_deref() == Some(key.as_str()));
    Ok(ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        prefix: Some(listing.encode(&listing.query.prefix)),
        key_marker: Some(listing.encode(&listing.query.key_marker)),
        upload_id_marker: Some(input.upload_id_marker.unwrap_or_default()),
        delimiter: listing.delimiter(),
        max_uploads: Some(fields::int(listing.query.limit)),
        is_truncated: Some(page.next.is_some()),
        next_key_marker: page.next.as_deref().map(|next| listing.encode(next)),
        next_upload_id_marker: last.map(|(_, upload)| fields::upload_id_text(upload.id)),
        uploads: Some(uploads.collect()),
        common_prefixes: Some(listing.prefixes(&page.prefixes)),
        encoding_type: listing.encoding,
        ..Default::default()
    })
}
