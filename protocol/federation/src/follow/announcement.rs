//! What an origin said about its catalog at the last contact. The registry ignores a head that is
//! stale or wrongly dated, so its own state does not show that a copy has fallen behind.

use protocol_base::WallTime;
use protocol_base::limits::{CATALOG_CLOCK_SKEW_MAX, CATALOG_EXPIRY};
use protocol_metadata::metadata::follows::StallCause;

use crate::catalog::{CatalogVersion, Head};

/// Contacts in a row that must announce an older catalog. One alone may have raced with a pull.
const OLDER_CONTACTS_MIN: u32 = 2;

/// The last head that an origin's peer sent directly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Announcement {
    version: CatalogVersion,
    has_wrong_time: bool,
    /// Consecutive contacts that announced less than was stored.
    older_contacts: u32,
}

impl Announcement {
    /// Returns the state after a contact at `now`. An origin that never published has no head.
    #[must_use]
    pub fn next(self, head: Option<&Head>, stored: Option<CatalogVersion>, now: WallTime) -> Self {
        let version = head.map(|head| head.version).unwrap_or_default();
        let issued = head.map_or(now, |head| head.issued);
        let is_older = Some(version) < stored;
        Self {
            version,
            has_wrong_time: issued.since(now) > CATALOG_CLOCK_SKEW_MAX
                || now.since(issued) > CATALOG_EXPIRY,
            older_contacts: if is_older { self.older_contacts.saturating_add(1) } else { 0 },
        }
    }

    /// Returns whether the `stored` catalog has everything that was announced.
    #[must_use]
    pub fn is_met_by(&self, stored: CatalogVersion) -> bool {
        stored >= self.version
    }

    /// Returns what keeps the origin's changes from arriving, if the announcement shows that.
    #[must_use]
    pub fn obstacle(&self) -> Option<StallCause> {
        if self.has_wrong_time {
            Some(StallCause::Clock)
        } else if self.older_contacts >= OLDER_CONTACTS_MIN {
            Some(StallCause::OlderCatalog)
        } else {
            (self.version == CatalogVersion::default()).then_some(StallCause::Unpublished)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Announcement, CatalogVersion, StallCause, WallTime};

    #[test]
    fn an_older_catalog_counts_only_if_it_is_announced_twice() {
        let stored = Some(CatalogVersion { epoch: 0, sequence: 5 });
        let once = Announcement::default().next(None, stored, WallTime::default());
        assert_ne!(once.obstacle(), Some(StallCause::OlderCatalog));
        let twice = once.next(None, stored, WallTime::default());
        assert_eq!(twice.obstacle(), Some(StallCause::OlderCatalog));
    }
}
