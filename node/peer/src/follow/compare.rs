//! Reads a followed folder and its copy page by page for the planner.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::Env;
use node_services::index::{CatalogSnapshot, Document};
use node_services::meta::Freshness;
use protocol_base::{Cid, Fault, Kind, WallTime};
use protocol_federation::follow::{Page, Plan, Planner, RemoteFile, Terms, local_files};
use protocol_metadata::metadata::follows::{Adoption, Folder, Follow, query};
use protocol_metadata::metadata::{ContentType, ListQuery, ObjectKey, Source};

use super::Follows;
use crate::federation::FederationContext;

/// What a comparison depends on, apart from the local files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Inputs {
    pub(super) follow: Follow,
    pub(super) publishes: bool,
    pub(super) adoption: Adoption,
    pub(super) expects_publication: bool,
    /// The epoch and sequence of the last complete catalog.
    pub(super) catalog: Option<(u64, u64)>,
}

impl<E: Env> Follows<E> {
    /// Returns the plan, and the size of the copy with its history.
    pub(super) async fn compare(
        &self,
        Inputs { follow, publishes, adoption, catalog, .. }: Inputs,
        snapshot: Option<CatalogSnapshot>,
        postponed: BTreeSet<ObjectKey>,
        unequal: BTreeSet<(Cid, Cid)>,
    ) -> Result<(Plan, u64), Fault> {
        let FederationContext { env, meta, .. } = &self.context;
        meta.reach(Freshness::Latest).await?;
        let (used_bytes, used_versions) = self.usage(&follow.to).await?;
        let mut planner = Planner::new(Terms {
            follow: follow.clone(),
            own_cluster: self.cluster,
            publishes,
            adopts: adoption.is_on,
            catalog,
            used_bytes,
            used_versions,
            now: env.wall(),
            postponed,
            unequal,
        });
        let mut after = None::<String>;
        loop {
            let Follow { from, to, .. } = follow.clone();
            let start = after.clone();
            let read = move |state: &dyn Source| local_files(state, &to, start.as_deref());
            let local = meta.read(Freshness::Local, read).await?;
            let snapshot = snapshot.clone();
            let merge = move || {
                let remote = snapshot.map(|it| remote_files(&it, &from, after)).transpose()?;
                let next = planner.merge(remote.unwrap_or_default(), local);
                Ok::<_, Fault>((planner, next))
            };
            (planner, after) = env.compute(merge).await?;
            if after.is_none() {
                return Ok((planner.finish(), used_bytes));
            }
        }
    }

    /// Returns the total size and the number of the versions in a folder.
    async fn usage(&self, folder: &Folder) -> Result<(u64, u64), Fault> {
        let mut total = (0_u64, 0);
        let mut from = None::<Vec<u8>>;
        loop {
            let folder = folder.clone();
            let read = move |state: &dyn Source| query::stored(state, &folder, from.as_deref());
            let (bytes, versions, next) = self.context.meta.read(Freshness::Local, read).await?;
            total = (total.0.saturating_add(bytes), total.1 + versions);
            from = next;
            if from.is_none() {
                return Ok(total);
            }
        }
    }
}

fn remote_files(
    snapshot: &CatalogSnapshot,
    Folder { bucket, prefix }: &Folder,
    after: Option<String>,
) -> Result<Page<RemoteFile>, Fault> {
    let path_of = |key: &str| key.strip_prefix(prefix.as_str()).unwrap_or(key).to_owned();
    let after = after.map(|path| format!("{prefix}{path}"));
    let range = ListQuery { prefix: prefix.clone(), after, ..ListQuery::default() };
    let page = snapshot.list(Some(bucket), &range)?;
    let mut files = BTreeMap::new();
    for Document { key, cid, size, content_type, tags, version, modified_ms, .. } in page.entries {
        let Ok(root) = cid.parse() else {
            return Err(Fault::new(Kind::Corrupt, "the catalog index holds an invalid CID"));
        };
        let content_type = ContentType::try_from(content_type).unwrap_or_default();
        let modified = WallTime::from_unix_millis(modified_ms);
        let file = RemoteFile { sequence: version, root, size, content_type, tags, modified };
        files.insert(path_of(&key), file);
    }
    Ok((files, page.next.as_deref().map(path_of)))
}
