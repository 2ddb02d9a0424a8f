//! Reads what another cluster publishes, which commands name as `NAME:BUCKET/KEY`.

use cli_base::output;
use cli_base::target::{BucketPrefix, Name, split_cluster};
use protocol_api::{Object, RemoteListing};
use protocol_base::{Fault, Kind};

use crate::endpoint::Endpoints;
use crate::listing::list_request;

/// Refuses a bucket of another cluster. A catalog can lag or be partial, so a command that deletes
/// what a listing lacks must never use one.
pub fn check_local(bucket: &str) -> Result<(), Fault> {
    if split_cluster(bucket).is_none() {
        return Ok(());
    }
    let detail = format!(
        "{bucket} names another cluster, which only `shoal ls`, `cat`, `download` and `follow add` can read"
    );
    Err(Fault::new(Kind::Invalid, detail))
}

/// Lists the first row of `location`, and warns if the peer's copy of the catalog is not current.
pub async fn probe(endpoints: &Endpoints, location: &BucketPrefix) -> Result<RemoteListing, Fault> {
    let request = list_request(location, false).parameter("limit", 1);
    let page: RemoteListing = Box::pin(request.send(endpoints)).await?;
    if let Some(warning) = &page.warning {
        output::warning(warning);
    }
    Ok(page)
}

/// Looks up one published object.
pub async fn read_object(endpoints: &Endpoints, name: &Name) -> Result<Object, Fault> {
    let location = BucketPrefix { bucket: name.bucket.clone(), prefix: name.key.clone() };
    let first = probe(endpoints, &location).await?.listing.objects.pop();
    first.filter(|object| object.key.as_ref() == Some(&name.key)).ok_or_else(|| {
        let detail =
            format!("{name} is not a published file; for a folder, use `shoal download -r`");
        Fault::new(Kind::NotFound, detail)
    })
}
