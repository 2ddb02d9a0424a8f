//! Finds the access that earlier defaults gave, and that nobody has chosen since.

use protocol_base::limits::LIST_ROWS_MAX;

use super::credential;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{Role, Token};
use crate::metadata::{home, query};

/// Access that a new cluster would not give.
#[derive(Clone, Debug, Default)]
pub struct WideAccess {
    /// Unrestricted users, each with the buckets that they read without a grant, as far as those
    /// are among the first [`LIST_ROWS_MAX`] that are open.
    pub readers: Vec<(UserName, Vec<BucketName>)>,
    /// Device passwords and S3 keys that have an administrator's powers, although nobody asked.
    pub keys: Vec<Token>,
}

/// Returns at most `limit` users and keys. Cost: two reads for each user, and while one of them is
/// unrestricted, for each bucket.
pub fn find(source: &dyn Source, limit: usize) -> Result<WideAccess, SourceError> {
    let mut found = WideAccess::default();
    let mut unrestricted = Vec::new();
    for name in query::user_names(source)? {
        if query::account(source, &name)?.restricted {
            continue;
        }
        if query::user(source, &name)?.is_none_or(|user| user.role != Role::Admin) {
            unrestricted.push(name);
            continue;
        }
        for token in query::tokens(source, Some(&name), None, usize::MAX)? {
            let is_for_files = credential::is_device_password(source, token.id)?
                || query::s3_access_key(source, token.id)?.is_some();
            if is_for_files && credential::scope(source, token.id)?.is_none() {
                found.keys.push(token);
            }
        }
    }
    found.keys.truncate(limit);
    let (mut open, mut after) = (Vec::new(), None);
    while !unrestricted.is_empty() && open.len() < LIST_ROWS_MAX {
        let page = query::buckets(source, after.as_ref(), LIST_ROWS_MAX)?;
        let Some(last) = page.last() else { break };
        after = Some(last.name.clone());
        for bucket in page {
            open.extend(home::is_open_by_default(source, &bucket.name)?.then_some(bucket));
        }
    }
    for user in unrestricted {
        let mut buckets = Vec::new();
        for bucket in open.iter().filter(|bucket| bucket.owner != user) {
            if query::grant(source, &bucket.name, &user)?.is_none() {
                buckets.push(bucket.name.clone());
            }
        }
        found.readers.extend((!buckets.is_empty()).then_some((user, buckets)));
        if found.readers.len() == limit {
            break;
        }
    }
    Ok(found)
}
