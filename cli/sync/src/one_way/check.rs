//! Compares two folders by content, each of them local or remote. It changes nothing.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cli_base::target::{Name, parents};
use cli_client::endpoint::Endpoints;
use cli_client::metadata::customer_key_fault;
use cli_transfer::filter::Filter;
use cli_transfer::remote::RemoteFile;
use cli_transfer::report::Report;
use cli_transfer::scan::{Role, Scan};
use cli_transfer::upload::source::Source;
use cli_transfer::{JOBS_DEFAULT, blocking, symlink};
use protocol_base::{Cid, Codec, Fault};
use serde::Serialize;

use crate::remote::compare::is_identical;
use crate::remote::{Side, unreadable};

#[derive(Clone, Copy, Debug)]
pub enum Checked<'a> {
    Local(&'a Path),
    Remote(Side<'a>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Discrepancy {
    OnlyInA,
    OnlyInB,
    Differs,
    /// A cluster lists the file, but cannot read it.
    Lost,
}

#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    pub equal: u64,
    /// By relative path. A folder appears only if it is empty.
    pub differences: BTreeMap<String, Discrepancy>,
}

enum Entry<'a> {
    Folder,
    /// The CID of its target.
    Symlink(Cid),
    File(PathBuf, u64),
    Object(&'a Endpoints, Name, RemoteFile),
    Lost,
}

type Entries<'a> = BTreeMap<String, Entry<'a>>;

/// Leaves out what a sync from `a` to `b` would. A file that cannot be compared goes to the report.
pub async fn check(
    a: Checked<'_>,
    b: Checked<'_>,
    filter: &Filter,
    report: &Report,
) -> Result<Comparison, Fault> {
    let (first, scan) =
        Box::pin(list(a, Role::Source { follow_symlinks: false }, filter, report)).await?;
    let (mut second, _) = Box::pin(list(b, Role::Destination, filter, report)).await?;
    second.retain(|key, _| !scan.ignores_key(key));
    let result = RefCell::new(Comparison::default());
    let keys: BTreeSet<&String> = first.keys().chain(second.keys()).collect();
    let compare = async |key: &String| {
        let is_parent = |side: &Entries<'_>| {
            key.ends_with('/')
                && side.range(key.clone()..).nth(1).is_some_and(|(it, _)| it.starts_with(key))
        };
        let discrepancy = match (first.get(key), second.get(key)) {
            (Some(Entry::Folder), Some(Entry::Folder)) => return Ok(()),
            _ if is_parent(&first) || is_parent(&second) => return Ok(()),
            (Some(Entry::Lost), _) | (_, Some(Entry::Lost)) => Some(Discrepancy::Lost),
            (_, None) => Some(Discrepancy::OnlyInA),
            (None, _) => Some(Discrepancy::OnlyInB),
            (Some(a), Some(b)) => {
                (!Box::pin(is_equal(a, b)).await?).then_some(Discrepancy::Differs)
            }
        };
        let mut result = result.borrow_mut();
        result.equal += u64::from(discrepancy.is_none());
        result.differences.extend(discrepancy.map(|it| (key.clone(), it)));
        Ok(())
    };
    report.for_each(keys, JOBS_DEFAULT.into(), compare).await;
    Ok(result.into_inner())
}

async fn list<'a>(
    side: Checked<'a>,
    role: Role,
    filter: &Filter,
    report: &Report,
) -> Result<(Entries<'a>, Scan), Fault> {
    let (mut entries, mut scan) = (Entries::new(), Scan::default());
    match side {
        Checked::Local(root) => {
            scan = Scan::of(root, filter, role).await?;
            scan.report_omissions(root, report);
            entries.extend(scan.directories().map(|path| (format!("{path}/"), Entry::Folder)));
            for (key, size) in scan.files() {
                let path = root.join(key);
                let entry = match symlink::local_target(&path) {
                    Ok(target) => Entry::Symlink(Cid::of(Codec::Raw, &target)),
                    Err(_) => Entry::File(path, size),
                };
                entries.insert(key.to_owned(), entry);
            }
        }
        Checked::Remote(side @ Side { endpoints, folder }) => {
            folder.check_complete()?;
            let lost = if folder.is_foreign() {
                BTreeMap::new()
            } else {
                unreadable::in_folder(side).await?.sizes
            };
            for (key, file) in folder.list(endpoints, filter).await?.unwrap_or_default() {
                entries.extend(parents(&key).map(|path| (format!("{path}/"), Entry::Folder)));
                let entry = match file {
                    _ if file.size == 0 && (key.is_empty() || key.ends_with('/')) => continue,
                    _ if lost.contains_key(&file.cid) => Entry::Lost,
                    _ if file.is_symlink => Entry::Symlink(file.cid),
                    file => Entry::Object(endpoints, folder.listed_name(&key), file),
                };
                entries.insert(key, entry);
            }
        }
    }
    Ok((entries, scan))
}

async fn is_equal(a: &Entry<'_>, b: &Entry<'_>) -> Result<bool, Fault> {
    match (a, b) {
        (Entry::Object(_, name, file), _) | (_, Entry::Object(_, name, file))
            if file.customer_key =>
        {
            Err(customer_key_fault("compare", name))
        }
        (Entry::Symlink(a), Entry::Symlink(b)) => Ok(a == b),
        (Entry::File(a, size), Entry::File(b, other_size)) if size == other_size => {
            let (a, b) = (Source::file(a)?, Source::file(b)?);
            blocking(move || Ok(a.root()?.cid == b.root()?.cid)).await
        }
        (Entry::File(path, _), Entry::Object(endpoints, name, file))
        | (Entry::Object(endpoints, name, file), Entry::File(path, _)) => {
            // An unreadable file is an error, and not a difference.
            Source::file(path)?;
            is_identical(endpoints, path, name, file).await
        }
        (Entry::Object(endpoints, name, a), Entry::Object(other_endpoints, other_name, b))
            if a.size == b.size =>
        {
            if a.cid == b.cid || [a, b].iter().all(|it| it.cid.codec() == Codec::Raw || it.is_tree)
            {
                return Ok(a.cid == b.cid);
            }
            // Equal content has different CIDs if it was split differently.
            let copy = a.buffer(endpoints, name).await?;
            is_identical(other_endpoints, copy.path(), other_name, b).await
        }
        _ => Ok(false),
    }
}
