//! Checks one page of object versions and pins for missing and under-replicated blocks.

use std::collections::BTreeMap;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::{FsckContent, FsckPage, FsckProblem, FsckState};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, Fault, Kind};
use protocol_blocks::repair::ContentRoots;
use protocol_metadata::metadata::query::{self, ContentCursor, ContentName, NamedContent};
use protocol_metadata::metadata::s3::Attributes;
use protocol_metadata::metadata::{BucketName, Source, SourceError, s3};

use super::healed::survey_and_reference;
use super::survey::{DagFindings, Survey};
use crate::objects::ObjectContext;

/// Content size at which a page ends: about 16,000 blocks, so that a client sees progress.
const PAGE_BYTES_MAX: u64 = 16 << 30;

/// Checks up to `limit` entries after the cursor, records their losses, and restores their
/// references to healed blocks. Deleted objects are skipped.
///
/// # Errors
/// [`Kind::NotFound`] if the bucket does not exist, or [`Kind::Unavailable`] without a quorum.
pub(crate) async fn fsck<E: Env>(
    context: &ObjectContext<E>,
    bucket: Option<BucketName>,
    after: Option<ContentCursor>,
    limit: usize,
) -> Result<FsckPage, Fault> {
    let _permit = context.admit()?;
    let read = move |state: &dyn Source| {
        if let Some(name) = &bucket
            && query::bucket(state, name)?.is_none()
        {
            return Ok(Err(Fault::new(Kind::NotFound, format!("bucket {name} does not exist"))));
        }
        let limits = (limit.min(LIST_ROWS_MAX), PAGE_BYTES_MAX);
        let mut page = query::contents(state, bucket.as_ref(), after.as_ref(), limits)?;
        page.entries.retain(|entry| !entry.is_deleted);
        let roots = page.entries.iter().map(|entry| query::roots_of(state, entry));
        let roots = roots.collect::<Result<Vec<_>, _>>()?;
        let copies = query::topologies(state)?.first().map_or(1, |latest| latest.copies().get());
        let attributes = page.entries.iter().map(|entry| attributes_of(state, entry));
        let attributes = attributes.collect::<Result<Vec<_>, _>>()?;
        Ok(Ok((page, roots, attributes, copies)))
    };
    let (page, roots, attributes, copies) = context.meta.read(Freshness::Latest, read).await??;
    let uploads: Vec<_> = page.entries.iter().map(|entry| entry.upload).collect();
    let survey = Box::pin(survey_and_reference(context, &uploads, &roots, copies)).await?;

    // The blocks of an upload that was purged during the survey were freed, not lost.
    let read = move |state: &dyn Source| {
        let exists = |id: &_| Ok(query::committed_upload(state, *id)?.is_some());
        uploads.iter().map(exists).collect::<Result<Vec<bool>, _>>()
    };
    let exists = context.meta.read(Freshness::Latest, read).await?;

    let mut problems = Vec::new();
    let (mut contents, mut resting) = (Vec::new(), 0);
    let entries = page.entries.into_iter().zip(attributes);
    for (((entry, attributes), mut findings), exists) in entries.zip(survey.findings).zip(exists) {
        contents.push(content(&entry, &attributes));
        // Only content with a customer key needs its part list to be read.
        if findings.lost_block.is_none() && attributes.sealed_key().is_none() {
            findings.lost = 0;
        }
        match findings.lost_block {
            Some(block) if exists => context.state.lost.record(entry.root, block),
            None if exists && findings.unreferenced > 0 => context.state.lost.request_search(),
            Some(_) | None => {}
        }
        let state = findings.state().filter(|_| exists);
        resting += u64::from(state.is_none() && findings.resting > 0);
        problems.extend(state.map(|state| problem(state, entry, &findings)));
    }
    Ok(FsckPage {
        problems,
        resting,
        contents: Some(contents),
        checked: roots.len() as u64,
        unreachable_peers: survey.unreachable.into_iter().collect(),
        next: page.next.map(|next| next.to_string()),
    })
}

/// Returns those of `roots` that have a lost or unavailable block, each with the reason.
pub(crate) async fn unreadable_roots<E: Env>(
    context: &ObjectContext<E>,
    roots: &[ContentRoots],
) -> Result<BTreeMap<Cid, Fault>, Fault> {
    let _permit = context.admit()?;
    let mut survey = Survey::new(context, roots, 1);
    while !survey.step().await?.is_empty() {}
    let unreadable = roots.iter().zip(survey.findings).filter_map(|(roots, findings)| {
        let fault = match findings.state()? {
            FsckState::Lost => Fault::new(Kind::Corrupt, "data loss: that version has lost blocks"),
            FsckState::Unavailable => {
                Fault::new(Kind::Unavailable, "that version needs peers that are offline")
            }
            FsckState::UnderReplicated => return None,
        };
        Some((roots.root, fault))
    });
    Ok(unreadable.collect())
}

fn attributes_of(state: &dyn Source, entry: &NamedContent) -> Result<Attributes, SourceError> {
    match &entry.name {
        ContentName::Pin(_) => Ok(Attributes::default()),
        ContentName::Version { name, version, .. } => {
            s3::query::attributes(state, &name.bucket, &name.key, *version)
        }
    }
}

fn content(entry: &NamedContent, attributes: &Attributes) -> FsckContent {
    let key = match &entry.name {
        ContentName::Pin(_) => None,
        ContentName::Version { name, .. } => Some(name.key.to_string()),
    };
    let mtime = attributes.metadata.as_map().get("mtime").cloned();
    FsckContent { cid: entry.root.to_string(), size: entry.size, key, mtime }
}

fn problem(state: FsckState, entry: NamedContent, findings: &DagFindings) -> FsckProblem {
    let problem = FsckProblem {
        state,
        bucket: None,
        key: None,
        version: None,
        current: true,
        pinned_by: None,
        cid: entry.root.to_string(),
        size: entry.size,
        lost_blocks: findings.lost,
        unavailable_blocks: findings.unavailable,
        under_replicated_blocks: findings.under_replicated.max(findings.unreferenced),
    };
    match entry.name {
        ContentName::Pin(user) => FsckProblem { pinned_by: Some(user.to_string()), ..problem },
        ContentName::Version { name, version, current } => FsckProblem {
            bucket: Some(name.bucket.to_string()),
            key: Some(name.key.to_string()),
            version: Some(version.to_string()),
            current: current == Some(version),
            ..problem
        },
    }
}
