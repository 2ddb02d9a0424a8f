//! Reads what another cluster publishes, which commands name as `NAME:BUCKET/KEY`.

use cli_base::target::{BucketPrefix, Name};
use protocol_api::{Object, RemoteListing};
use protocol_base::{Fault, Kind};

use crate::endpoint::Endpoints;
use crate::listing::list_request;

/// Lists the first row of `location`. The response also says whether the peer's copy of the catalog is current.
pub async fn probe(endpoints: &Endpoints, location: &BucketPrefix) -> Result<RemoteListing, Fault> {
    Box::pin(list_request(location, false).parameter("limit", 1).send(endpoints)).await
}

/// Looks up one published object.
pub async fn read_object(endpoints: &Endpoints, name: &Name) -> Result<Object, Fault> {
    let location = BucketPrefix { bucket: name.bucket.clone(), prefix: name.key.clone() };
    let first = probe(endpoints, &location).await?.listing.objects.pop();
    let found = first.filter(|object| object.key.as_ref() == Some(&name.key));
    found.ok_or_else(|| Fault::new(Kind::NotFound, format!("{name} is not published")))
}
