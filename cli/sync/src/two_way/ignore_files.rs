//! Finds and reads the ignore files in a synced folder, and those above it in the bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_base::target::{Name, parents};
use cli_client::metadata::{cid_of, read_downloadable};
use cli_client::origin::Origin;
use cli_plan::two_way::ignore::{
    FILE_BYTES_MAX, IGNORE_FILE, IgnoreRules, IgnoreSources, is_ignore_file, text_of,
};
use cli_transfer::scope::Scope;
use protocol_base::{Fault, Kind};

use super::sides::{LocalEntry, LocalListing};
use crate::remote::Side;

/// Every round reads all ignore files, and each pattern is compiled.
const FILES_MAX: usize = 1000;
const TOTAL_BYTES_MAX: usize = 2 << 20;
/// Stands in for a subfolder's unusable file, so that only its correction syncs there.
const IGNORE_THE_REST: &str = "*\n!/.shoalignore*";

#[derive(Debug, Default)]
pub(super) struct IgnoreFiles {
    pub(super) above: IgnoreSources,
    /// The prefixes of the subfolders in which a scan has found an ignore file.
    prefixes: BTreeSet<String>,
    /// The files as they were last read, and their rules.
    parsed: Option<(Texts, Arc<IgnoreRules>)>,
    /// The subfolders whose file is unusable.
    faults: BTreeMap<String, Fault>,
}

/// The text of each file, or why it has none.
type Texts = BTreeMap<String, Result<String, String>>;

impl IgnoreFiles {
    /// Returns the same allocation for as long as the files are unchanged.
    pub(super) fn rules(
        &mut self,
        root: &Path,
        exclusions: impl FnOnce() -> IgnoreRules,
    ) -> Result<Arc<IgnoreRules>, Fault> {
        let texts = self.read(root)?;
        if let Some((_, rules)) = self.parsed.as_ref().filter(|(old, _)| *old == texts) {
            return Ok(Arc::clone(rules));
        }
        let exclusions = exclusions();
        let mut sources = IgnoreSources::new();
        let mut faults = BTreeMap::new();
        for (path, text) in &texts {
            let source = text.clone().map(|text| IgnoreSources::from([(path.clone(), text)]));
            match (source.and_then(|it| exclusions.with_sources(&it)), parents(path).last()) {
                (Ok(rules), _) => sources.extend(rules.sources()),
                (Err(reason), None) => return Err(unusable("nothing", &root.join(path), &reason)),
                (Err(reason), Some(folder)) => {
                    let what = format!("nothing in {folder}");
                    faults.insert(folder.to_owned(), unusable(&what, &root.join(path), &reason));
                    sources.insert(path.clone(), IGNORE_THE_REST.to_owned());
                }
            }
        }
        let rules = exclusions.with_sources(&sources);
        let rules = Arc::new(rules.map_err(|reason| unusable("nothing", root, &reason))?);
        self.faults = faults;
        self.parsed = Some((texts, Arc::clone(&rules)));
        Ok(rules)
    }

    fn read(&self, root: &Path) -> Result<Texts, Fault> {
        let mut texts: Texts =
            self.above.iter().map(|(key, text)| (key.clone(), Ok(text.clone()))).collect();
        let mut total_bytes = 0;
        for prefix in self.prefixes.iter().map(String::as_str).chain([""]) {
            let directory = root.join(prefix);
            let names = match list(&directory) {
                Err(error) if prefix.is_empty() && !is_absence(&error) => {
                    return Err(io_fault("cannot read", &directory, &error));
                }
                // The scan reports a subfolder that cannot be listed, and syncs nothing in it.
                names => names.unwrap_or_default(),
            };
            for name in names {
                let path = directory.join(&name);
                let mut bytes = Vec::new();
                let limit = FILE_BYTES_MAX as u64 + 1;
                let file = platform::open_regular(&path);
                let text = match file.and_then(|it| it.0.take(limit).read_to_end(&mut bytes)) {
                    Ok(_) => text_of(&bytes),
                    Err(error) if is_absence(&error) => continue,
                    Err(error) if !prefix.is_empty() => Err(error.to_string()),
                    Err(error) => return Err(io_fault("cannot read", &path, &error)),
                };
                texts.insert(format!("{prefix}{name}"), text);
                total_bytes += bytes.len();
                if texts.len() > FILES_MAX || total_bytes > TOTAL_BYTES_MAX {
                    let mib = TOTAL_BYTES_MAX >> 20;
                    let reason = format!("it has over {FILES_MAX} or {mib} MiB of ignore files");
                    return Err(unusable("nothing", root, &reason));
                }
            }
        }
        Ok(texts)
    }

    /// Notes the ignore files that apply to a scan, and adds their errors to its listing.
    pub(super) fn discover(
        &mut self,
        root: &Path,
        scope: Option<&Scope>,
        found: &mut LocalListing,
    ) {
        for (path, entry) in &found.entries {
            if is_ignore_file(path) {
                self.prefixes.extend(parents(path).last().map(|folder| format!("{folder}/")));
            } else if matches!(entry, LocalEntry::Folder { .. })
                && scope.is_some_and(|scope| !scope.contains(path))
                && root.join(path).join(IGNORE_FILE).exists()
            {
                self.prefixes.insert(format!("{path}/"));
            }
        }
        for (folder, fault) in &self.faults {
            if matches!(found.entries.get(folder), Some(LocalEntry::Folder { .. })) {
                let entry = LocalEntry::Unreadable(Box::new(fault.clone()));
                found.entries.insert(format!("{folder}/*"), entry);
            }
        }
    }
}

/// Returns the names of a directory's ignore file, which may not exist, and of its conflict copies.
fn list(directory: &Path) -> io::Result<BTreeSet<String>> {
    let mut names = BTreeSet::from([IGNORE_FILE.to_owned()]);
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if let Ok(name) = entry.file_name().into_string()
            && is_ignore_file(&name)
            && entry.file_type()?.is_file()
        {
            names.insert(name);
        }
    }
    Ok(names)
}

/// Downloads the ignore files above the remote folder, as far as the user may read them.
pub(super) async fn read_above(side: Side<'_>) -> Result<IgnoreSources, Fault> {
    let location = side.folder.location();
    let mut sources = IgnoreSources::new();
    let mut prefix = String::new();
    for part in location.prefix.split_inclusive('/') {
        let name = Name { bucket: location.bucket.clone(), key: format!("{prefix}{IGNORE_FILE}") };
        let key = format!("/{}", &location.prefix[prefix.len()..]);
        prefix.push_str(part);
        let object = match read_downloadable(side.endpoints, &name, None).await {
            Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => continue,
            object => object?,
        };
        // A file within the size limit is a single block.
        let origin = Origin::Object(&name, object.version.as_deref());
        let bytes = side.endpoints.block(origin, cid_of(&name, &object)?).await?;
        let text = match bytes.len() as u64 == object.size {
            true => IgnoreRules::parse(&bytes).and_then(|_| text_of(&bytes)),
            false => Err(format!("upload it again, with at most {} KiB", FILE_BYTES_MAX >> 10)),
        };
        let shown = name.to_string();
        sources.insert(key, text.map_err(|reason| unusable("nothing", shown.as_ref(), &reason))?);
    }
    Ok(sources)
}

pub(super) fn is_absence(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

fn unusable(what: &str, path: &Path, reason: &str) -> Fault {
    let shown = path.display();
    Fault::new(Kind::Invalid, format!("{what} syncs until you correct {shown}: {reason}"))
}
