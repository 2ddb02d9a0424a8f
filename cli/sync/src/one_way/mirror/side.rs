//! Reads the objects on one side of a sync between remote folders.

use std::collections::BTreeMap;
use std::sync::Arc;

use cli_base::target::Name;
use cli_client::catalog;
use cli_client::listing::list_request;
use cli_client::metadata::cid_of;
use cli_client::origin::Inside;
use cli_client::request::ApiRequest;
use cli_plan::one_way::{Condition, Difference, Listed};
use cli_transfer::filter::Filter;
use cli_transfer::symlink::MARK_ENTRY;
use protocol_api::{FileAttributes, Listing, Object};
use protocol_base::{Cid, Codec, Fault, Kind};

use crate::remote::Side;

/// The current version of an object.
#[derive(Clone, Debug)]
pub(super) struct StoredObject {
    pub(super) name: Name,
    pub(super) cid: Cid,
    pub(super) size: u64,
    pub(super) version: String,
    pub(super) owner: String,
    pub(super) labels: ObjectLabels,
    pub(super) public: bool,
    /// Set for an entry of a tree.
    pub(super) inside: Option<Arc<Inside>>,
    /// Whether its blocks hold ciphertext (SSE-C).
    pub(super) customer_key: bool,
}

/// What a sync copies besides the content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectLabels {
    pub(super) content_type: String,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) metadata: BTreeMap<String, String>,
}

/// The part of an object that a pass holds in memory.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) cid: Cid,
    pub(super) size: u64,
    pub(super) version: String,
    pub(super) customer_key: bool,
    pub(super) has_mode: bool,
    /// A hash, because the labels themselves can take several KiB.
    labels: Cid,
}

/// Objects by their keys relative to the folder.
pub(super) type Entries = BTreeMap<String, Entry>;

impl StoredObject {
    fn of(name: Name, object: Object) -> Result<Self, Fault> {
        Ok(Self {
            cid: cid_of(&name, &object)?,
            name,
            size: object.size,
            version: object.version.unwrap_or_default(),
            owner: object.owner,
            labels: ObjectLabels {
                content_type: object.content_type,
                tags: object.tags,
                metadata: object.metadata,
            },
            public: object.public,
            inside: None,
            customer_key: object.status.customer_key,
        })
    }
}

impl Entry {
    pub(super) fn of(object: &StoredObject) -> Self {
        let ObjectLabels { content_type, tags, metadata } = &object.labels;
        // Each cluster has its own signature of a symlink.
        let metadata =
            metadata.iter().map(|(name, value)| (name, (name != MARK_ENTRY).then_some(value)));
        let labels = serde_json::to_vec(&(content_type, tags, Vec::from_iter(metadata)))
            .expect("keys are strings");
        Self {
            cid: object.cid,
            size: object.size,
            version: object.version.clone(),
            customer_key: object.customer_key,
            has_mode: FileAttributes::parse(&object.labels.metadata).mode().is_some(),
            labels: Cid::of(Codec::Raw, &labels),
        }
    }

    pub(super) fn difference(&self, other: &Self) -> Difference {
        match (self.cid == other.cid, self.labels == other.labels) {
            (true, true) => Difference::None,
            (true, false) => Difference::Labels,
            (false, _) => Difference::Content,
        }
    }

    pub(super) fn listed(&self, lost: &BTreeMap<Cid, u64>) -> Listed<'_> {
        let condition = Condition::of_object(self.customer_key, lost.contains_key(&self.cid));
        Listed::object(self.size, &self.cid, condition)
    }
}

impl Side<'_> {
    /// Lists every object that `filter` does not exclude. Returns `None` if the folder is empty.
    pub(super) async fn list(self, filter: &Filter) -> Result<Option<Entries>, Fault> {
        let entry = |name, info| StoredObject::of(name, info).map(|object| Entry::of(&object));
        self.folder.list_as(self.endpoints, filter, true, entry).await
    }

    /// Returns the object with this relative key, if it exists.
    pub(super) async fn read(self, key: &str) -> Result<Option<StoredObject>, Fault> {
        if key.is_empty() && self.folder.is_bucket() {
            return Ok(None);
        }
        let name = self.folder.name(key)?;
        if let Some(entry) = self.folder.tree_entry(key) {
            let inside = Some(Arc::clone(&entry.inside));
            return Ok(Some(StoredObject {
                inside,
                ..StoredObject::of(name, entry.object.clone())?
            }));
        }
        let found = match self.folder.is_foreign() {
            true => catalog::read_object(self.endpoints, &name).await,
            false => ApiRequest::object_metadata(&name, None).send(self.endpoints).await,
        };
        match found {
            Ok(info) => StoredObject::of(name, info).map(Some),
            Err(fault) if fault.kind == Kind::NotFound => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    /// Returns whether the first page of the folder has anything but folder markers.
    pub(crate) async fn has_files(self) -> Result<bool, Fault> {
        let request = list_request(self.folder.location(), false);
        let page: Listing = request.send(self.endpoints).await?;
        Ok(page.objects.iter().any(|info| info.key.as_deref().is_some_and(is_file)))
    }
}

/// Whether a key is not a folder marker.
pub(crate) fn is_file(key: &str) -> bool {
    !key.is_empty() && !key.ends_with('/')
}
