//! PROPPATCH. All instructions apply in one commit, or none does.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use node_services::meta::Freshness;
use protocol_api::dav::PropertyUpdate;
use protocol_base::Kind;
use protocol_metadata::metadata::policy::Action;
use protocol_metadata::metadata::s3::S3Op;
use protocol_metadata::metadata::{Op, Precondition, Tag};

use super::call::{Call, DavView};
use super::error::{DavError, Result};
use super::tree::DavEntry;
use super::{multistatus, put};
use crate::common::auth::GUARDED;

/// Attempts when other writes keep changing the object between the read and the commit.
const ATTEMPTS_MAX: usize = 5;

pub(super) async fn serve(call: &Call, body: Bytes) -> Result<Response> {
    let updates = PropertyUpdate::parse(&body)?;
    let mut freshness = GUARDED;
    for _ in 0..ATTEMPTS_MAX {
        let mut entry = call.read(freshness, find).await?;
        let mut failures = BTreeMap::new();
        for update in &updates {
            if let Err(fault) = entry.properties.apply(update) {
                failures.insert(&update.name, DavError::Fault(fault).status());
            }
        }
        let others = match failures.is_empty() {
            false => StatusCode::FAILED_DEPENDENCY,
            true => match store(call, &entry).await {
                Ok(()) => StatusCode::OK,
                Err(error) if error.is(Kind::Full) => error.status(),
                Err(error) if error.is(Kind::Precondition) => {
                    freshness = Freshness::Latest;
                    continue;
                }
                Err(error) => return Err(error),
            },
        };
        let mut groups: BTreeMap<StatusCode, String> = BTreeMap::new();
        for name in updates.iter().map(|update| &update.name).collect::<BTreeSet<_>>() {
            let status = failures.get(name).copied().unwrap_or(others);
            groups.entry(status).or_default().push_str(&name.to_element());
        }
        let groups = Vec::from_iter(groups);
        return Ok(multistatus::whole(&multistatus::properties(
            &call.request.as_sent(&entry.path),
            &groups,
        )));
    }
    let detail = format!("{} keeps changing; set its properties again", call.request.path);
    Err(DavError::new(Kind::Conflict, detail))
}

fn find(view: &DavView<'_>) -> Result<DavEntry> {
    let tree = view.tree(&view.request.path)?;
    let entry = tree.get(&view.request.path)?;
    if entry.path.key().is_empty() {
        return Err(DavError::new(Kind::Denied, "a bucket has no properties that can be set"));
    }
    tree.check_write(&entry.path)?;
    // The command replaces all user metadata, and the entry has it only if the user may read it.
    tree.check(Action::GetObject, &entry)?;
    view.check_conditions(Some(&entry))?;
    view.check_unlocked(&entry.path)?;
    Ok(entry)
}

async fn store(call: &Call, entry: &DavEntry) -> Result<()> {
    let properties = entry.properties.clone();
    let Some(object) = &entry.object else {
        return put::empty(call, &entry.path, properties, Precondition::absent()).await.map(drop);
    };
    let name = entry.path.object()?;
    let metadata = properties.into_metadata()?;
    let precondition = Precondition::is(Tag::Version(object.version));
    call.propose(Op::S3(S3Op::SetMetadata { name, metadata, precondition })).await.map(drop)
}
