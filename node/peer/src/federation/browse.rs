//! Lists another cluster's folders from this peer's copy of its catalog.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{CatalogPage, CatalogSnapshot, Document};
use node_services::meta::Freshness;
use protocol_base::{ClusterId, Fault, Kind};
use protocol_federation::catalog::{Reachability, StoredVersion};
use protocol_metadata::metadata::{BucketName, ListQuery, Source, friends};

use super::{Catalogs, FederationContext};

/// A page of a remote folder.
#[derive(Debug)]
pub struct RemoteListing {
    pub cluster: ClusterId,
    /// The cluster's local name if it is a friend, and otherwise its id.
    pub name: String,
    pub entries: Vec<Document>,
    pub prefixes: Vec<String>,
    /// The `after` for the next page, or `None` at the end.
    pub next: Option<String>,
    /// Whether the page comes from a complete copy of the catalog.
    pub is_complete: bool,
    /// Why the page may be incomplete or out of date.
    pub warning: Option<String>,
}

/// How often, and how far apart, a listing checks whether a pull has completed.
const PULL_CHECKS: u32 = 30;
const PULL_CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl Catalogs {
    /// Returns `None` for a cluster whose catalog has not been announced.
    pub(crate) fn reach(&self, cluster: ClusterId) -> Option<Reachability> {
        self.known().iter().find(|known| known.cluster == cluster).map(|known| known.reach)
    }

    /// Returns a cluster's entries if the index holds all of one version.
    pub(crate) fn complete(&self, cluster: ClusterId) -> Option<(StoredVersion, CatalogSnapshot)> {
        let before = self.stored_version(cluster)?;
        let snapshot = CatalogSnapshot::new(self.index()?, cluster);
        (self.stored_version(cluster) == Some(before)).then_some((before, snapshot))
    }
}

fn federation_off() -> Fault {
    let detail = "this peer does not read other clusters' catalogs; turn on its `federate` setting";
    Fault::new(Kind::Conflict, detail)
}

/// Returns the id and local name of a cluster whose folders can be listed. The name that a cluster
/// gives itself never counts, because anyone can choose any.
pub(crate) async fn resolve<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    name: &str,
) -> Result<(ClusterId, String), Fault> {
    catalogs.index().ok_or_else(federation_off)?;
    let wanted = name.to_owned();
    let read = move |state: &dyn Source| friends::query::named(state, &wanted);
    let (cluster, name) = match (context.meta.read(Freshness::Local, read).await?, name.parse()) {
        (Some(friend), _) => (friend.cluster, friend.name.as_str().to_owned()),
        (None, Ok(cluster)) if catalogs.reach(cluster).is_some() => (cluster, name.to_owned()),
        (None, _) => {
            let detail = format!(
                "{name:?} is neither a friend's name nor the id of a known cluster; \
                 `shoal friend ls` lists the friends"
            );
            return Err(Fault::new(Kind::NotFound, detail));
        }
    };
    catalogs.note_used([cluster]);
    if catalogs.reach(cluster) == Some(Reachability::TooLarge) || catalogs.is_summed(cluster) {
        let detail = format!(
            "the catalog of {name} is too large to list or follow; search it, or raise the \
             `catalog-quota` setting"
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    Ok((cluster, name))
}

/// Lists a remote bucket or, without one, the buckets as prefixes.
pub(crate) async fn browse<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    name: &str,
    bucket: Option<BucketName>,
    mut query: ListQuery,
) -> Result<RemoteListing, Fault> {
    let (cluster, name) = resolve(context, catalogs, name).await?;
    let mut complete = catalogs.complete(cluster);
    for _ in 0..PULL_CHECKS {
        if complete.is_some() || catalogs.reach(cluster) != Some(Reachability::Reached) {
            break;
        }
        context.env.sleep_until(context.env.now().after(PULL_CHECK_INTERVAL)).await;
        complete = catalogs.complete(cluster);
    }
    let warning = match (catalogs.reach(cluster), &complete) {
        (None, _) => Some("has published nothing, or its catalog has not arrived yet"),
        (_, None) => Some("has sent only part of its catalog so far, so files may be missing"),
        (Some(Reachability::Reached), Some(_)) => None,
        (Some(_), Some(_)) => Some("does not respond, so this list may be out of date"),
    };
    let warning = warning.map(|text| format!("{name} {text}"));
    let is_complete = complete.is_some();
    let snapshot = match complete {
        Some((_, snapshot)) => snapshot,
        None => CatalogSnapshot::new(catalogs.index().ok_or_else(federation_off)?, cluster),
    };
    if bucket.is_none() {
        query.delimiter = Some("/".to_owned());
    }
    let CatalogPage { entries, prefixes, next } =
        context.env.compute(move || snapshot.list(bucket.as_ref(), &query)).await?;
    Ok(RemoteListing { cluster, name, entries, prefixes, next, is_complete, warning })
}
