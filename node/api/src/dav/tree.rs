//! Presents a bucket's keys as the files and folders that one user may see.
//!
//! A folder exists while any key starts with its prefix. An empty one is the object `PREFIX/`, its
//! *marker*, which also holds the folder's properties.

use protocol_api::dav::{DavPath, Properties};
use protocol_base::{Kind, WallTime};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{
    BucketName, Content, ListQuery, Listing, ObjectName, ObjectVersion, Source, Tags, query, s3,
};

use super::aliases;
use super::call::DavView;
use super::error::{DavError, Result};
use crate::common::conditions::Validators;

/// Keys per metadata read. It bounds the memory of a listing and of a change to a folder.
const PAGE_ROWS: usize = 256;

/// A file or folder.
pub(super) struct DavEntry {
    /// The path ends in a slash exactly if this is a folder.
    pub(super) path: DavPath,
    /// The file, or the folder's marker.
    pub(super) object: Option<ObjectVersion>,
    /// Empty unless the user may read the object.
    pub(super) properties: Properties,
    pub(super) modified: WallTime,
    pub(super) has_customer_key: bool,
}

impl DavEntry {
    /// Returns a folder that has no marker.
    pub(super) fn implicit(path: DavPath, modified: WallTime) -> Self {
        let properties = Properties::default();
        Self { path, object: None, properties, modified, has_customer_key: false }
    }

    /// Returns `None` for a folder.
    pub(super) fn content(&self) -> Option<&Content> {
        self.object.as_ref().filter(|_| !self.path.is_folder())?.content.as_ref()
    }

    pub(super) fn validators(&self) -> Validators {
        let cid = self.content().map(|content| content.root);
        Validators { cid, version: None, modified: Some(self.modified) }
    }
}

pub(super) struct Tree<'a> {
    state: &'a dyn Source,
    pub(super) rights: Rights,
}

impl DavView<'_> {
    /// Opens the bucket of a path. A hidden bucket is reported as missing.
    pub(super) fn tree(&self, path: &DavPath) -> Result<Tree<'_>> {
        let name = path.bucket().ok_or_else(|| {
            DavError::new(Kind::Denied, "the list of buckets cannot be changed as a whole")
        })?;
        let rights = self.request.caller.principal.visible(self.state, name)?;
        let missing = || DavError::new(Kind::NotFound, format!("bucket {name} does not exist"));
        Ok(Tree { state: self.state, rights: rights.ok_or_else(missing)? })
    }

    /// Opens the bucket in which a path is to be created, and checks that the user may write it.
    pub(super) fn tree_for_write(&self, path: &DavPath) -> Result<Tree<'_>> {
        if path.key().is_empty() {
            return Err(DavError::new(Kind::Denied, "files and folders must be inside a bucket"));
        }
        let tree =
            self.tree(path).map_err(|error| error.with_kind(Kind::NotFound, Kind::Conflict))?;
        tree.check_write(path)?;
        self.check_write_conditions(&tree, path)?;
        Ok(tree)
    }
}

impl Tree<'_> {
    fn bucket(&self) -> &BucketName {
        &self.rights.bucket().name
    }

    /// Returns the object with exactly this key, whether or not the user may see it.
    pub(super) fn object(&self, path: &DavPath) -> Result<Option<ObjectVersion>> {
        let Ok(ObjectName { bucket, key }) = path.object() else { return Ok(None) };
        Ok(query::object(self.state, &bucket, &key)?)
    }

    pub(super) fn entry(&self, path: DavPath, object: Option<ObjectVersion>) -> Result<DavEntry> {
        let Some(found) = &object else {
            return Ok(DavEntry::implicit(path, self.rights.bucket().created));
        };
        let name = path.object()?;
        let attributes = s3::query::attributes(self.state, &name.bucket, &name.key, found.version)?;
        let has_customer_key = attributes.sealed_key().is_some();
        let properties = match self.rights.allows(&on(Action::GetObject, &path, Some(found))) {
            true => Properties::from(attributes.metadata),
            false => Properties::default(),
        };
        let modified =
            properties.modified().map_or_else(|| query::saved_at(self.state, &name, found), Ok)?;
        Ok(DavEntry { path, object, properties, modified, has_customer_key })
    }

    pub(super) fn folder(&self, path: DavPath) -> Result<DavEntry> {
        let marker = self.object(&path)?;
        self.entry(path, marker)
    }

    pub(super) fn may_list(&self, folder: &DavPath) -> bool {
        self.rights.allows(&Operation::listing(Action::ListBucket, folder.key(), Some("/")))
    }

    /// Returns whether some listing that the user may request would show the path.
    fn is_listed(&self, path: &DavPath) -> bool {
        self.may_list(&path.parent())
            || self.rights.allows(&Operation::listing(Action::ListBucket, path.key(), None))
    }

    /// Returns whether the user sees a folder. Those on the way to a prefix that a policy opens to
    /// the user always exist, so they reveal nothing.
    pub(super) fn has_folder(&self, folder: &DavPath) -> Result<bool> {
        let prefix = folder.key();
        if prefix.is_empty() || aliases::is_shared_folder(folder) {
            return Ok(true);
        }
        let is_on_the_way = !self.may_list(&folder.parent())
            && self.rights.listable_prefixes().iter().any(|allowed| allowed.starts_with(prefix));
        if is_on_the_way || !(self.is_listed(folder) || self.may_list(folder)) {
            return Ok(is_on_the_way);
        }
        Ok(self.object(folder)?.is_some() || self.has_prefix(prefix)?)
    }

    /// Returns whether any key starts with `prefix`, whether or not the user may see it.
    pub(super) fn has_prefix(&self, prefix: &str) -> Result<bool> {
        let first = ListQuery { prefix: prefix.to_owned(), limit: 1, ..ListQuery::default() };
        Ok(!query::list(self.state, self.bucket(), &first)?.objects.is_empty())
    }

    /// Returns what the user sees at a path. Without a trailing slash, a file hides a folder.
    pub(super) fn find(&self, path: &DavPath) -> Result<Option<DavEntry>> {
        if !path.is_folder()
            && let Some(file) = self.object(path)?
            && (self.is_listed(path)
                || self.rights.allows(&on(Action::GetObject, path, Some(&file))))
        {
            return self.entry(path.clone(), Some(file)).map(Some);
        }
        let folder = path.as_folder();
        self.has_folder(&folder)?.then(|| self.folder(folder)).transpose()
    }

    /// Like [`Self::find`]. A hidden name and a missing one get the same error.
    pub(super) fn get(&self, path: &DavPath) -> Result<DavEntry> {
        if let Some(entry) = self.find(path)? {
            return Ok(entry);
        }
        if !self.is_listed(path) && self.rights.folders_towards(path.parent().key()).is_empty() {
            self.rights.check(&Operation::listing(Action::ListBucket, path.key(), None))?;
        }
        Err(DavError::new(Kind::NotFound, format!("{path} does not exist")))
    }

    /// Returns what a write to `path` would replace, preferring an entry of the same kind. Call it
    /// only after [`Self::check_write`]. If the name is free, its folder must exist.
    pub(super) fn occupant(&self, path: &DavPath) -> Result<Option<DavEntry>> {
        if !path.is_folder()
            && let Some(file) = self.object(path)?
        {
            return self.entry(path.clone(), Some(file)).map(Some);
        }
        let mut found = self.find(path)?;
        if found.is_none() && path.is_folder() {
            found = self.find(&path.as_file())?;
        }
        let parent = path.parent();
        if found.is_none() && self.may_list(&parent) && !self.has_folder(&parent)? {
            return Err(DavError::new(Kind::Conflict, format!("folder {parent} does not exist")));
        }
        Ok(found)
    }

    /// Returns a page of a folder: its own members, or with `is_deep` every key below it.
    pub(super) fn page(
        &self,
        folder: &DavPath,
        is_deep: bool,
        after: Option<&str>,
    ) -> Result<Listing> {
        let prefix = folder.key();
        let delimiter = (!is_deep).then_some("/");
        if let Err(refusal) =
            self.rights.check(&Operation::listing(Action::ListBucket, prefix, delimiter))
        {
            let prefixes = self.rights.folders_towards(prefix);
            if is_deep || after.is_some() || prefixes.is_empty() {
                return Err(refusal.into());
            }
            return Ok(Listing { prefixes, ..Listing::default() });
        }
        let page = ListQuery {
            prefix: prefix.to_owned(),
            delimiter: delimiter.map(str::to_owned),
            after: after.map(str::to_owned),
            owner: None,
            limit: self.rights.page_rows(PAGE_ROWS),
        };
        Ok(query::list(self.state, self.bucket(), &page)?)
    }

    pub(super) fn check(&self, action: Action, entry: &DavEntry) -> Result<()> {
        Ok(self.rights.check(&on(action, &entry.path, entry.object.as_ref()))?)
    }

    /// Rejects a doomed write early. The commit makes the exact check.
    pub(super) fn check_write(&self, path: &DavPath) -> Result<()> {
        Ok(self.rights.check(&on(Action::PutObject, path, None).preliminary())?)
    }

    /// Returns the tags that new content for a file keeps: all, if the user may read and set them.
    pub(super) fn kept_tags(&self, file: &DavEntry) -> Tags {
        let Some(object) = &file.object else { return Tags::default() };
        let set = on(Action::PutObjectTagging, &file.path, None).with_request_tags(&object.tags);
        let may_keep = self.rights.allows(&set)
            && !self.rights.denies(&on(Action::GetObjectTagging, &file.path, Some(object)));
        if may_keep { object.tags.clone() } else { Tags::default() }
    }
}

fn on<'a>(action: Action, path: &'a DavPath, object: Option<&'a ObjectVersion>) -> Operation<'a> {
    Operation::on_object(action, path.key()).with_existing_tags(object.map(|it| &it.tags))
}
