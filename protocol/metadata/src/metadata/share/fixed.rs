//! Fixed links, which serve only the content that their file had when they were created. They need
//! feature level 6.
//!
//! The fixed links to one content of one file share an [`Anchor`], which names the version that has
//! that content. An anchor does not keep its version. Deleting the anchor ends all its links.

use protocol_base::Cid;
use serde::{Deserialize, Serialize};

use super::{Scope, Share, keys};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{query, table};

/// The side record of a fixed link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct FixedLink {
    pub(in crate::metadata) root: Cid,
    /// The [`Anchor::created`] of its anchor, so that a later anchor cannot revive an ended link.
    pub(in crate::metadata) anchor: u64,
}

/// A version that fixed links serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Anchor {
    /// The log index that created the anchor.
    pub(in crate::metadata) created: u64,
    pub(in crate::metadata) version: u64,
    /// The number of its links.
    pub(in crate::metadata) links: u64,
}

impl Share {
    /// Returns whether the link was created as a fixed one. Cost: one read for a file's link.
    pub fn is_fixed(&self, source: &dyn Source) -> Result<bool, SourceError> {
        Ok(self.fixed(source)?.is_some())
    }

    /// Returns the version of a fixed link, even while its file is deleted. Returns `None` if that
    /// version was removed, or if the link is not fixed.
    pub fn fixed_version(&self, source: &dyn Source) -> Result<Option<ObjectVersion>, SourceError> {
        if let Scope::File(key) = &self.scope
            && let Some(fixed) = self.fixed(source)?
            && let Some(anchor) = self.anchor(source, fixed)?
        {
            return query::version(source, &self.bucket, key, anchor.version);
        }
        Ok(None)
    }

    pub(in crate::metadata) fn fixed(
        &self,
        source: &dyn Source,
    ) -> Result<Option<FixedLink>, SourceError> {
        let Scope::File(_) = self.scope else { return Ok(None) };
        Ok(table::get(source, &keys::fixed(self.id))?)
    }

    pub(in crate::metadata) fn anchor(
        &self,
        source: &dyn Source,
        fixed: FixedLink,
    ) -> Result<Option<Anchor>, SourceError> {
        let row = keys::anchor(&self.bucket, self.scope.key(), fixed.root);
        Ok(table::get::<Anchor>(source, &row)?.filter(|anchor| anchor.created == fixed.anchor))
    }
}
