//! Lists the objects of a remote destination, for uploads and mirrors alike.

use std::collections::BTreeMap;

use protocol_base::{Cid, Fault, Kind};

use super::SyncOptions;
use crate::remote::{Side, unreadable};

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
                options.report.warn(&format!(
                    "the destination has no bucket {} that you can see; the first upload creates it if the name is free and you may create buckets",
                    side.folder.location().bucket
                ));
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
        let check = async { Ok(Box::pin(unreadable::in_folder(side)).await.map(|it| it.sizes)) };
        let ((destination, source), lost) = tokio::try_join!(both, check)?;
        return Ok(Listings { source, destination, lost: lost? });
    }
    let (destination, source) = both.await?;
    let keys: Vec<&str> = destination.keys().map(String::as_str).collect();
    let lost = Box::pin(unreadable::among(side, &keys, options.jobs.slots)).await?.sizes;
    Ok(Listings { source, destination, lost })
}
