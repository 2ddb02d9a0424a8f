//! Selects the rows for a snapshot on an unencrypted blocks disk, and for an export.
//!
//! Such a snapshot has no secrets. Hashes of random tokens stay, because they cannot be reversed.
//! A table that gains a secret must be added to [`omit_secrets`] or its list of prefixes.

use bytes::Bytes;

use super::accounts::PasswordHash;
use super::accounts::keys::{Section, oidc_provider};
use super::keys::table::{
    ATTRIBUTES, BUCKET, DUE, DUE_AT, LEASE, MEMBER_SESSIONS, NOTIFICATION, OBJECT, PIN, REQUEST,
    REQUEST_SLOT, S3_KEY, SESSION, TOMBSTONE, UPLOAD,
};
use super::share::{self, Share, ShareSecret};
use super::source::ApplyError;
use super::{keys, table};
use crate::backup::Rows;
use crate::backup::appended::Changes;

/// Takes the place of the cluster's signing key.
const BLANK_KEY: [u8; 32] = [0; 32];

/// Returns the prefixes of the rows that are left out entirely.
fn secret_prefixes() -> [Vec<u8>; 12] {
    [
        vec![S3_KEY],
        vec![NOTIFICATION],
        keys::AUTHORITY.to_vec(),
        keys::acme(""),
        keys::RETIRED_ACME.to_vec(),
        keys::CROSS_CERTIFICATES.to_vec(),
        keys::acme_pause(""),
        Section::Password.prefix().end(),
        oidc_provider(),
        Section::OidcRenewal.prefix().end(),
        Section::OidcRefreshToken.prefix().end(),
        share::keys::secrets().end(),
    ]
}

/// Drops the rows that hold secrets, or blanks the secret if other rows depend on the row.
///
/// # Errors
/// A row is corrupt.
pub fn omit_secrets(rows: Rows) -> Result<Rows, ApplyError> {
    let dropped = secret_prefixes();
    let links = share::keys::shares().end();
    let mut kept = Rows::new();
    for (key, mut value) in rows {
        if key == keys::CATALOG_KEY {
            value = table::bytes(&key, &BLANK_KEY)?;
        } else if key.starts_with(&links) {
            let mut link: Share = table::value(&key, &value)?;
            link.secret = ShareSecret::default();
            // No password matches this digest, so a protected link stays closed.
            link.password = link.password.map(|hash| PasswordHash { digest: [0; 32], ..hash });
            value = table::bytes(&key, &link)?;
        } else if dropped.iter().any(|prefix| key.starts_with(prefix)) {
            continue;
        }
        kept.push((key, value));
    }
    Ok(kept)
}

/// Like [`omit_secrets`]. The removal of a dropped row is dropped too, because it would reveal the key.
///
/// # Errors
/// A row is corrupt.
pub fn omit_secret_changes(mut changes: Changes) -> Result<Changes, ApplyError> {
    let dropped = secret_prefixes();
    let rows = changes.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
    let kept = omit_secrets(rows.collect())?;
    changes.retain(|key, value| value.is_none() && !dropped.iter().any(|it| key.starts_with(it)));
    changes.extend(kept.into_iter().map(|(key, value)| (key, Some(value))));
    Ok(changes)
}

/// Replaces the secrets that [`omit_secrets`] blanked, with bytes from `fill_random`.
///
/// # Errors
/// A row is corrupt.
pub fn reissue_secrets(
    mut rows: Rows,
    mut fill_random: impl FnMut(&mut [u8]),
) -> Result<Rows, ApplyError> {
    let links = share::keys::shares().end();
    let mut added = Rows::new();
    for (key, value) in &mut rows {
        if *key == keys::CATALOG_KEY && table::value::<[u8; 32]>(key, value)? == BLANK_KEY {
            let mut seed = BLANK_KEY;
            fill_random(&mut seed);
            *value = table::bytes(key, &seed)?;
        } else if key.starts_with(&links) {
            let mut link: Share = table::value(key, value)?;
            if link.secret == ShareSecret::default() {
                fill_random(&mut link.secret.0);
                *value = table::bytes(key, &link)?;
                let lookup = Bytes::from(share::keys::by_secret(&link.secret.expose()));
                added.push((lookup, table::bytes(key, &link.id)?));
            }
        }
    }
    rows.extend(added);
    Ok(rows)
}

/// Returns whether a removed row may hold a name or a secret, which a copy must not keep for ever. Ordinary writes
/// remove only the other rows.
#[must_use]
pub fn is_revealing(key: &[u8]) -> bool {
    const BOOKKEEPING: [u8; 9] =
        [DUE, DUE_AT, LEASE, MEMBER_SESSIONS, REQUEST, REQUEST_SLOT, SESSION, TOMBSTONE, UPLOAD];
    key.first().is_some_and(|table| !BOOKKEEPING.contains(table))
}

/// The first key bytes of the tables that list buckets, current objects, their attributes and pins.
pub const NAME_TABLES: [u8; 4] = [BUCKET, OBJECT, ATTRIBUTES, PIN];
