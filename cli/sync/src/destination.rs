//! Lists and deletes the objects of a remote destination, for uploads and mirrors alike.

use std::collections::BTreeMap;

use cli_base::output;
use cli_base::value::Match;
use cli_client::request::{ApiRequest, Preconditions};
use protocol_base::{Cid, Fault, Kind};
use reqwest::Method;

use super::mirror::Side;
use super::{SyncOptions, lineage, unreadable};

/// Both listings of a sync, and the content that the destination lists but cannot read.
#[derive(Debug)]
pub(crate) struct Listings<S, D> {
    pub(crate) source: S,
    pub(crate) destination: BTreeMap<String, D>,
    pub(crate) lost: BTreeMap<Cid, u64>,
}

/// Lists the destination and then the source. In the other order, an object that is created on both
/// sides in between would look extraneous. A full pass looks for lost content meanwhile.
pub(crate) async fn list<S, D>(
    side: Side<'_>,
    options: SyncOptions<'_>,
    destination: impl Future<Output = Result<Option<BTreeMap<String, D>>, Fault>>,
    source: impl Future<Output = Result<S, Fault>>,
) -> Result<Listings<S, D>, Fault> {
    let is_full = options.scope().is_none();
    let stale_reads = side.endpoints.stale_reads();
    let both = Box::pin(async {
        let destination = match destination.await {
            // Only a full pass can refill a bucket that was removed.
            Err(fault) if fault.kind == Kind::NotFound && is_full => {
                options.report.warn(&describe_missing_bucket(side).await?);
                None
            }
            listed => listed?,
        };
        if side.endpoints.stale_reads() != stale_reads {
            let detail = format!("cannot sync to {}: its cluster has no quorum", side.folder);
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        Ok((destination.unwrap_or_default(), source.await?))
    });
    if is_full {
        // A failed listing explains more than a failed check, so its error goes first.
        let check = async { Ok(Box::pin(unreadable::in_folder(side, options)).await) };
        let ((destination, source), lost) = tokio::try_join!(both, check)?;
        return Ok(Listings { source, destination, lost: lost? });
    }
    let (destination, source) = both.await?;
    let keys: Vec<&str> = destination.keys().map(String::as_str).collect();
    let lost = Box::pin(unreadable::among(side, &keys, options)).await?;
    Ok(Listings { source, destination, lost })
}

async fn describe_missing_bucket(side: Side<'_>) -> Result<String, Fault> {
    let bucket = &side.folder.location().bucket;
    let period = match lineage::settings(side.endpoints).await? {
        Some(settings) => output::duration_text(settings.grace_ms),
        None => "the cluster's grace period".to_owned(),
    };
    Ok(format!(
        "the destination has no bucket {bucket} that you can see; the first upload creates it if the name is free and you may create buckets; it then keeps deleted files for only {period}, which `shoal bucket set {bucket} --keep-deleted 30d` changes"
    ))
}

/// Returns the request that deletes an object unless it has changed since it was listed.
pub(crate) fn deletion(side: Side<'_>, key: &str, version: &str) -> Result<ApiRequest, Fault> {
    let name = side.folder.name(key)?;
    let request = ApiRequest::write(Method::DELETE, name.path("objects"), format!("delete {name}"));
    Ok(request.if_match(Some(&Match::version(version))))
}

/// Returns the precondition for replacing `version`, or for creating the object.
pub(crate) fn replacing(version: Option<&str>) -> Preconditions {
    Preconditions {
        if_match: version.map(Match::version),
        if_none_match: "*".parse().ok().filter(|_| version.is_none()),
    }
}
