//! Reads the metadata of an object or a bucket.

use cli_base::target::{Name, segment};
use cli_base::value::Match;
use protocol_api::{Bucket, Object};
use protocol_base::{Cid, Fault, Kind};

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

/// Attempts of a read-modify-write that keeps conflicting with other writers.
pub const UPDATE_ATTEMPTS_MAX: u32 = 8;

/// Fetches the metadata of an object or one of its versions.
///
/// # Errors
/// [`Kind::NotFound`] if there is none.
pub async fn read_object(
    endpoints: &Endpoints,
    name: &Name,
    version: Option<&str>,
) -> Result<Object, Fault> {
    ApiRequest::object_metadata(name, version).send(endpoints).await
}

/// Like [`read_object`], for a caller that will read the object's blocks.
///
/// # Errors
/// Also [`customer_key_fault`], because those blocks hold ciphertext.
pub async fn read_downloadable(
    endpoints: &Endpoints,
    name: &Name,
    version: Option<&str>,
) -> Result<Object, Fault> {
    let info: Object = ApiRequest::object_metadata(name, version).send(endpoints).await?;
    if info.status.customer_key {
        return Err(customer_key_fault("download", name));
    }
    Ok(info)
}

/// Returns the error for an action that needs the content of an object with a customer key.
pub fn customer_key_fault(verb: &str, name: &Name) -> Fault {
    let detail = format!(
        "cannot {verb} {name}: it is encrypted with a customer key (SSE-C); use an S3 client with that key"
    );
    Fault::new(Kind::Conflict, detail)
}

/// Fetches an object's metadata, checks `if_match`, and returns a precondition on that version.
///
/// A write with that precondition cannot undo a concurrent change.
///
/// # Errors
/// [`Kind::NotFound`] if the object is missing, or [`Kind::Precondition`] if `if_match` fails.
pub async fn read_for_update(
    endpoints: &Endpoints,
    name: &Name,
    if_match: Option<&Match>,
) -> Result<(Object, Match), Fault> {
    let object = read_object(endpoints, name, None).await?;
    let Some(version) = object.version.as_deref() else {
        let detail = format!("invalid response for {name}: it has no version");
        return Err(Fault::new(Kind::Internal, detail));
    };
    let cid = object.cid.as_deref();
    if if_match.is_some_and(|wanted| !wanted.matches(version, cid)) {
        let detail = format!(
            "cannot change {name}: it is at version {version} with content {}, which does not satisfy --if-match",
            cid.unwrap_or("-")
        );
        return Err(Fault::new(Kind::Precondition, detail));
    }
    let condition = Match::version(version);
    Ok((object, condition))
}

/// Returns the root of an object.
///
/// # Errors
/// [`Kind::NotFound`] for a delete marker.
pub fn cid_of(name: &Name, object: &Object) -> Result<Cid, Fault> {
    let Some(cid) = &object.cid else {
        let detail =
            format!("{name} was deleted; `shoal versions {name}` lists its earlier versions");
        return Err(Fault::new(Kind::NotFound, detail));
    };
    cid.parse().map_err(|error| {
        let detail = format!("invalid response for {name}: {cid:?} is not a CID: {error}");
        Fault::new(Kind::Internal, detail)
    })
}

/// Fetches the settings and usage of a bucket.
pub async fn read_bucket(endpoints: &Endpoints, name: &str) -> Result<Bucket, Fault> {
    let path = format!("buckets/{}", segment(name));
    ApiRequest::get(path, format!("read bucket {name}")).send(endpoints).await
}
