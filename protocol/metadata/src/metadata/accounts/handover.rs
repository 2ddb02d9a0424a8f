//! Plans the commands that pass what a user has to another user, from feature level 5.
//!
//! Each command leaves every share and link working, and the plan lists only what the user still
//! has. An interrupted handover therefore needs no record: it is planned again.

use core::fmt;
use std::collections::BTreeSet;

use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, OwnerId};
use serde::{Deserialize, Serialize};

use crate::metadata::name::{BucketName, UserName};
use crate::metadata::quota::{self, UploadCharge};
use crate::metadata::share::query::{Index, shares};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{Bucket, Pin, Upload};
use crate::metadata::{follows, home, keys, path_grant, query, table};

/// The pins or charges that one command passes on.
pub const HANDOVER_STEP: usize = 256;

/// What one command passes on. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holding {
    Pins(Vec<Cid>),
    /// The quota charges for blocks that committed uploads hold outside their content.
    Charges(Vec<OwnerId>),
    /// The user's shares, links and follows in a bucket, and the bucket if it is theirs.
    Bucket(BucketName),
}

impl fmt::Display for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pins(roots) => write!(f, "{} pins", roots.len()),
            Self::Charges(uploads) => write!(f, "the quota charges of {} uploads", uploads.len()),
            Self::Bucket(name) => write!(f, "what they own or share in bucket {name}"),
        }
    }
}

/// The tables that a plan scans. Pins come first, because their user's home keeps them private.
const TABLES: [&[u8]; 3] = [&[keys::table::PIN], quota::CHARGE_PREFIX, &[keys::table::BUCKET]];

/// A position in a plan. The default is its start.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    table: usize,
    from: Option<Vec<u8>>,
}

/// Returns a page of what a user has, which can be empty, and the position of the next page.
pub fn plan(
    source: &dyn Source,
    user: &UserName,
    cursor: &Cursor,
) -> Result<(Vec<Holding>, Option<Cursor>), SourceError> {
    let prefix = TABLES[cursor.table];
    let rows = table::rows(source, prefix, cursor.from.as_deref(), LIST_ROWS_MAX)?;
    let mut roots = Vec::new();
    let mut uploads = Vec::new();
    let mut buckets = Vec::new();
    for (key, row) in &rows {
        if prefix == [keys::table::BUCKET] {
            buckets.push(table::value(key, row)?);
        } else if prefix == [keys::table::PIN] {
            let pin: Pin = table::value(key, row)?;
            if pin.user == *user && query::has_pin(source, &pin.root, user)? {
                roots.push(pin.root);
            }
        } else if let Some(upload) = key.last_chunk().copied().map(OwnerId::from_bytes)
            && lasting_charge(source, user, upload)?.is_some()
        {
            uploads.push(upload);
        }
    }
    let mut holdings = held_buckets(source, user, buckets)?;
    holdings.extend(roots.chunks(HANDOVER_STEP).map(|it| Holding::Pins(it.to_vec())));
    holdings.extend(uploads.chunks(HANDOVER_STEP).map(|it| Holding::Charges(it.to_vec())));
    let from = rows.get(LIST_ROWS_MAX - 1).map(|(last, _)| keys::next(last.to_vec()));
    let table = cursor.table + usize::from(from.is_none());
    Ok((holdings, (table < TABLES.len()).then_some(Cursor { table, from })))
}

fn held_buckets(
    source: &dyn Source,
    user: &UserName,
    mut buckets: Vec<Bucket>,
) -> Result<Vec<Holding>, SourceError> {
    if buckets.is_empty() {
        return Ok(Vec::new());
    }
    let mut used = BTreeSet::new();
    used.extend(path_grant::query::of_giver(source, user)?.into_iter().map(|it| it.bucket));
    used.extend(
        shares(source, Index::User(user), None, usize::MAX)?.into_iter().map(|it| it.bucket),
    );
    let followed = follows::query::follows(source)?.into_iter().filter(|it| it.user == *user);
    used.extend(followed.map(|it| it.to.bucket));
    // Removing the user removes an unused home.
    let home = home::of(source, user)?;
    let is_empty_home = |it: &Bucket| it.versions == 0 && home.as_ref() == Some(&it.name);
    buckets.retain(|it| used.contains(&it.name) || (it.owner == *user && !is_empty_home(it)));
    Ok(buckets.into_iter().map(|it| Holding::Bucket(it.name)).collect())
}

/// Returns what a user was charged for a committed upload, if that exceeds its content.
pub(in crate::metadata) fn lasting_charge(
    source: &dyn Source,
    user: &UserName,
    upload: OwnerId,
) -> Result<Option<u64>, SourceError> {
    let charge = table::get::<UploadCharge>(source, &quota::charge_key(upload))?;
    let Some(charge) = charge.filter(|it| it.user == *user) else { return Ok(None) };
    let committed = table::get::<Upload>(source, &keys::upload(upload))?;
    let is_lasting = committed.is_some_and(|it| it.size < charge.bytes)
        && table::get::<u64>(source, &keys::user_created(user))? == charge.created;
    Ok(is_lasting.then_some(charge.bytes))
}
