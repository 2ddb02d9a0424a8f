//! Finds the folders that a query names.
//!
//! Most folders have no object of their own. The files in a folder match every word of its path, so
//! the folders are derived from the keys of the best name matches.

use std::collections::BTreeSet;

use node_runtime::env::Env;
use node_services::index::{BestHit, BestSearch, Document, Matcher, Visible};
use protocol_base::Fault;
use protocol_federation::media::SYSTEM_FOLDERS;
use protocol_federation::search::{Clause, Condition, Tier};

use crate::search::run::SearchRun;

/// The numbers of name matches that are read, until one lacks a word. The last round takes one file
/// per folder, so that a large folder does not crowd out the others. That costs a scan of all paths.
const ROUNDS: [usize; 3] = [16, 256, EXAMINED_MAX];
/// The most folders that are compared with the query.
const EXAMINED_MAX: usize = 2_000;
/// The most folders in one list.
const FOLDERS_MAX: usize = 100;

/// The media type of a folder marker.
const FOLDER_TYPE: &str = "application/x-directory";

impl<E: Env> SearchRun<'_, E> {
    /// Returns the matching folders. Each ranks above the files that match as well.
    pub(super) async fn folder_hits(&self, matcher: &Matcher) -> Result<Vec<BestHit>, Fault> {
        let clauses = &self.request.query.clauses;
        if !self.has_words() || clauses.iter().any(selects_files) {
            return Ok(Vec::new());
        }
        let has_all_words = |hit: &BestHit| hit.tier < Tier::Partial;
        let mut files = Vec::new();
        for limit in ROUNDS {
            let one_per_folder = limit == EXAMINED_MAX;
            let options = BestSearch { limit, one_per_folder, ..BestSearch::default() };
            files = self.rank(matcher, None, options).await?.hits;
            if !files.get(limit - 1).is_some_and(has_all_words) {
                break;
            }
        }
        files.retain(|hit| has_all_words(hit) && hit.document.key.contains('/'));
        if files.is_empty() {
            return Ok(files);
        }
        let visible = self.visible.clone();
        let owned = matcher.clone();
        let folders = self.compute_names(move || Ok(folders_of(&files, &owned, visible.as_ref())));
        self.without_outdated(matcher, folders.await?).await
    }
}

/// Returns whether a clause requires a property that only files have.
fn selects_files(Clause { excludes, wanted }: &Clause) -> bool {
    use Condition::{Name, Owner, Size, Tag, Type};
    !excludes && matches!(wanted, Name(_) | Owner(_) | Size { .. } | Tag { .. } | Type(_))
}

fn folders_of(files: &[BestHit], matcher: &Matcher, visible: Option<&Visible>) -> Vec<BestHit> {
    let cluster_of = |document: &Document| document.listed.map(|(cluster, _)| cluster);
    let mut seen = BTreeSet::new();
    let ancestors = files.iter().flat_map(|BestHit { document: file, .. }| {
        file.key.match_indices('/').map(move |(slash, _)| (file, &file.key[..=slash]))
    });
    let distinct =
        ancestors.filter(|&(file, path)| seen.insert((cluster_of(file), &file.bucket, path)));
    let mut folders = Vec::new();
    for (file, path) in distinct.take(EXAMINED_MAX) {
        // The folders above a share are hidden from its recipient.
        if let Some(tier) = tier_of_folder(matcher, path)
            && (file.listed.is_some() || visible.is_none_or(|it| it.allows(&file.bucket, path)))
        {
            let document = Document {
                listed: file.listed,
                bucket: file.bucket.clone(),
                key: path.to_owned(),
                content_type: FOLDER_TYPE.to_owned(),
                // Gives each folder of a catalog entry an id of its own.
                version: u64::MAX - path.len() as u64,
                ..Document::default()
            };
            let score = matcher.folder_score(path, tier);
            folders.push(BestHit { document, tier, score, missing: Vec::new(), in_body: false });
        }
    }
    folders.sort_by_cached_key(|folder| {
        (folder.tier, folder.document.key.len(), folder.document.id())
    });
    folders.truncate(FOLDERS_MAX);
    // A folder takes the date of its first key. Which further files are listed depends on the
    // segments of the index, and so on hidden writes.
    for BestHit { document: folder, .. } in &mut folders {
        let inside = files.iter().map(|hit| &hit.document).filter(|file| {
            (cluster_of(file), &file.bucket) == (cluster_of(folder), &folder.bucket)
                && file.key.starts_with(&folder.key)
        });
        folder.modified_ms = inside.min_by_key(|file| &file.key).map_or(0, |file| file.modified_ms);
    }
    folders
}

/// A folder matches if its name has every word, or the words that its parents lack.
fn tier_of_folder(matcher: &Matcher, path: &str) -> Option<Tier> {
    let complete = |text: &str| matcher.tier_of_name(text).filter(|tier| *tier < Tier::Partial);
    let of_path = complete(path)?;
    let (parent, name) = path.strip_suffix('/')?.rsplit_once('/').unwrap_or(("", path));
    // A NAS names a folder of previews after each file.
    if parent.split('/').any(|part| SYSTEM_FOLDERS.contains(&part)) {
        return None;
    }
    complete(name).or_else(|| complete(parent).is_none().then_some(of_path))
}
