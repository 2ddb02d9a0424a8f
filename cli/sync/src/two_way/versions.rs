//! Finds and restores earlier versions of the objects in the remote folder.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::output::duration_text;
use cli_base::target::{BucketPrefix, Name, SCHEME, segment};
use cli_client::late_edits::{EditBase, base_version, whereabouts};
use cli_client::listing::Pages;
use cli_client::metadata::read_bucket;
use cli_client::moves::{self, move_object};
use cli_client::request::ApiRequest;
use cli_client::undo;
use cli_plan::two_way::late_edits::{LateEdit, Origin};
use cli_transfer::scan::LISTING_ENTRIES_MAX;
use cli_transfer::{JOBS_DEFAULT, is_transient};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::doctor::text::shell_word;
use protocol_api::{Object, ObjectOp, TrashList, UndoRequest, UndoStep};
use protocol_base::limits::NEW_TRASH_MS;
use protocol_base::{Cid, Fault, Kind};

use super::bucket::Bucket;
use super::listing::{object_of, parse_time};
use super::sides::{Remedies, Remedy};
use crate::local::local_file;
use crate::remote::{Side, replacing};

/// The most objects whose histories are searched for a file that was renamed and then changed.
const RENAMED_OBJECTS_MAX: usize = 1000;

/// Returns those of the files that equal an earlier version of an object.
pub(super) async fn find_outdated(
    bucket: &Bucket<'_>,
    files: &BTreeMap<String, Cid>,
) -> Result<BTreeSet<String>, Fault> {
    let Side { endpoints, folder } = bucket.side;
    let mut keys: Vec<String> = files.keys().cloned().collect();
    if keys.iter().any(|key| !bucket.listing.objects().contains_key(key)) {
        keys = deleted_keys(bucket.side).await?.into_keys().collect();
        keys.extend(bucket.listing.objects().keys().cloned());
    }
    let (own, mut others): (BTreeSet<_>, BTreeSet<_>) =
        keys.into_iter().partition(|key| files.contains_key(key));
    let may_be_renamed = own.len() < files.len();
    others.retain(|key| {
        may_be_renamed && !key.ends_with('/') && bucket.root.join(key).symlink_metadata().is_err()
    });
    // A move leaves nothing at the old name, so the content and its time must identify the file.
    let current = |key: &String| bucket.listing.objects().get(key).map(|it| (it.cid, it.modified));
    let mut elsewhere: BTreeSet<(Cid, Option<i64>)> = others.iter().filter_map(current).collect();
    let keys = own.iter().chain(others.iter().take(RENAMED_OBJECTS_MAX));
    let histories = stream::iter(keys.filter(|key| folder.name(key).is_ok()))
        .map(|key| async move { folder.versions(endpoints, key).await.map(|it| (key, it)) });
    let mut histories = histories.buffer_unordered(JOBS_DEFAULT.into());
    let mut outdated = BTreeSet::new();
    while let Some((key, versions)) = histories.try_next().await? {
        let name = folder.listed_name(key);
        let versions = versions.iter().filter_map(|version| object_of(&name, version).ok());
        match files.get(key) {
            Some(cid) => {
                // Content that was only stored twice in a row has not come back.
                let is_current = bucket.listing.objects().get(key).is_some_and(|it| it.cid == *cid);
                let had_it =
                    versions.skip_while(|it| is_current && it.cid == *cid).any(|it| it.cid == *cid);
                outdated.extend(had_it.then(|| key.clone()));
            }
            None => elsewhere.extend(versions.map(|it| (it.cid, it.modified))),
        }
    }
    let was_renamed = |(path, cid): &(&String, &Cid)| {
        !elsewhere.is_empty()
            && bucket.root.join(path).symlink_metadata().is_ok_and(|found| {
                elsewhere.contains(&(**cid, Some(local_file(&found, false).modified)))
                    || (found.len() > 0 && elsewhere.contains(&(**cid, None)))
            })
    };
    outdated.extend(files.iter().filter(was_renamed).map(|(path, _)| path.clone()));
    Ok(outdated)
}

/// Returns the relative keys in the bucket's trash and when they were deleted, if the user may list it.
pub(super) async fn deleted_keys(side: Side<'_>) -> Result<BTreeMap<String, Option<i64>>, Fault> {
    let location = side.folder.location();
    let path = format!("trash/{}", segment(&location.bucket));
    let request = ApiRequest::get(path, format!("list the trash of {location}"))
        .parameter("prefix", &location.prefix);
    let mut pages = Pages::new(side.endpoints, request, Some(LISTING_ENTRIES_MAX as u64), None);
    let mut keys = BTreeMap::new();
    loop {
        let entries = match pages.next::<TrashList>().await {
            Ok(Some(page)) => page.objects,
            Err(fault) if !matches!(fault.kind, Kind::NotFound | Kind::Denied) => {
                return Err(fault);
            }
            Ok(None) | Err(_) => return Ok(keys),
        };
        keys.extend(entries.iter().filter_map(|it| {
            Some((it.key.strip_prefix(&location.prefix)?.to_owned(), parse_time(&it.deleted)))
        }));
    }
}

/// See [`super::sides::RemoteSide::place_of_history`].
pub(super) async fn place_of_history(
    Side { endpoints, folder }: Side<'_>,
    path: &str,
) -> Result<Option<String>, Fault> {
    if folder.versions(endpoints, path).await?.len() < 2 {
        return Ok(None);
    }
    let bucket = &folder.location().bucket;
    // The recipient of a share cannot read the bucket's settings.
    let period_ms = match read_bucket(endpoints, bucket).await {
        Err(fault) if is_transient(&fault) => return Err(fault),
        found => found.ok().and_then(|it| it.trash_period_ms),
    };
    if let Some(short) = period_ms.filter(|it| *it < NEW_TRASH_MS).map(duration_text) {
        let detail = format!(
            "cannot rename {path} with its earlier versions, and bucket {bucket} would keep them under the old name for only {short}; run `shoal bucket set {bucket} --keep-deleted 30d`"
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    let period = period_ms.map(|it| format!(" for {}", duration_text(it))).unwrap_or_default();
    let name = shell_word(&format!("{SCHEME}{folder}{path}"));
    Ok(Some(format!("under the old name{period}; see `shoal versions {name}`")))
}

/// Judges the late edit at `path`, and returns the base with which a write repeats that check.
pub(super) async fn judge_edit(
    side: Side<'_>,
    origin: &Origin,
    path: &str,
) -> Result<(LateEdit, EditBase), Fault> {
    let Side { endpoints, folder } = side;
    let Name { bucket, key } = folder.name(&origin.path)?;
    let target = folder.name(path)?.key;
    let version = match origin.version {
        0 => base_version(endpoints, &bucket, &key, &origin.cid.to_string()).await?,
        version => version,
    };
    let mut base = EditBase { key, version };
    let mut found = whereabouts(endpoints, &bucket, &base, Some(&target)).await?;
    // The user has moved the file without seeing its new content, which may be unrelated, like the
    // next scan. It is therefore judged as a new file, which has no version, whoever wrote it.
    if found.key.as_ref() == Some(&base.key) && target != base.key {
        base.version = 0;
        let as_new = whereabouts(endpoints, &bucket, &base, Some(&target)).await?;
        found.gains_readers |= as_new.gains_readers;
    }
    let relative = found.key.as_deref().and_then(|it| it.strip_prefix(&folder.location().prefix));
    let current_path = relative.map(str::to_owned);
    Ok((
        LateEdit { origin: origin.clone(), current_path, gains_readers: found.gains_readers },
        base,
    ))
}

pub(super) async fn recorded_rename(
    Side { endpoints, folder }: Side<'_>,
    path: &str,
    member: &str,
    version: u64,
) -> Result<Option<String>, Fault> {
    let Name { bucket, key: prefix } = folder.listed_name(&format!("{path}/"));
    let member = EditBase { key: folder.listed_name(member).key, version };
    let found =
        moves::recorded_rename(endpoints, &BucketPrefix { bucket, prefix }, &member).await?;
    let relative = found.as_deref().and_then(|it| it.strip_prefix(&folder.location().prefix));
    Ok(relative.and_then(|it| it.strip_suffix('/')).map(str::to_owned))
}

/// See [`super::sides::RemoteSide::undo_plan`].
pub(super) async fn undo_plan(
    Side { endpoints, folder }: Side<'_>,
    within: &str,
    damaged: &[&str],
) -> Result<Remedies, Fault> {
    let sample = damaged.iter().step_by(damaged.len().div_ceil(UndoRequest::HELD_MAX).max(1));
    let held = sample.map(|path| folder.listed_name(path).key).collect();
    let Name { bucket, key: prefix } = folder.listed_name(within);
    let plan = undo::plan(endpoints, &bucket, &UndoRequest { prefix, id: None, held }).await?;
    let relative = |key: &str| key.strip_prefix(&folder.location().prefix).map(str::to_owned);
    let number = |text: Option<String>| text.and_then(|it| it.parse().ok());
    let files = plan.steps.into_iter().filter(|it| !it.step.key.ends_with('/'));
    let remedies = files.filter_map(|UndoStep { step, version, cid, moved_to, reason, .. }| {
        let remedy = match (step.action.as_str(), number(version), cid) {
            ("keep", ..) => Remedy::Keep,
            ("doubt", ..) => Remedy::Doubt(reason.unwrap_or_default()),
            (_, None, _) => Remedy::Delete,
            (_, Some(version), None) => Remedy::Lost { version },
            (_, Some(version), Some(cid)) => {
                let moved_to = moved_to.as_deref().and_then(relative);
                Remedy::Restore { cid: cid.parse().ok()?, version, moved_to, caveat: reason }
            }
        };
        Some((relative(&step.key)?, (number(step.current), remedy)))
    });
    Ok(remedies.collect())
}

/// Restores the version with this content. If a move took it to `renamed`, moves the object back.
/// Unlike a copy, that needs no room and keeps the history and the links.
pub(super) async fn restore(
    bucket: &Bucket<'_>,
    path: &str,
    cid: Cid,
    renamed: Option<&str>,
) -> Result<(), Fault> {
    let Side { endpoints, folder } = bucket.side;
    let listed = |key: &str| bucket.listing.objects().get(key).map(|it| it.version.to_string());
    let target = folder.name(path)?;
    let cid = Some(cid.to_string());
    for key in [path].into_iter().chain(renamed.filter(|_| listed(path).is_none())) {
        let conditions = replacing(listed(key).as_deref());
        let found = folder.versions(endpoints, key).await?.into_iter().find(|it| it.cid == cid);
        let Some(version) = found.and_then(|it| it.version) else { continue };
        let name = folder.name(key)?;
        let request = ApiRequest::on_object(
            &name,
            &ObjectOp::Restore { version },
            format!("restore {target}"),
        );
        let restored: Object = request.conditions(&conditions).send(endpoints).await?;
        if key != path {
            let version = restored.version.unwrap_or_default();
            move_object(endpoints, &name, &version, &target, &replacing(None)).await?;
            bucket.listing.remove(key);
        }
        return Ok(());
    }
    let detail = format!("cannot restore {target}: the bucket no longer has the earlier version");
    Err(Fault::new(Kind::NotFound, detail))
}
