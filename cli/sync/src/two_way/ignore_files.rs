//! Reads a folder's ignore file and its conflict copies.

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_plan::two_way::ignore::{FILE_BYTES_MAX, IGNORE_FILE, IgnoreRules};
use protocol_base::{Fault, Kind};

use super::conflict;

const COPIES_MAX: usize = 16;

#[derive(Debug, PartialEq, Eq)]
struct IgnoreFile {
    path: PathBuf,
    /// Empty if the file does not exist.
    content: Vec<u8>,
}

impl IgnoreFile {
    fn read(path: PathBuf) -> Result<Self, Fault> {
        let mut content = Vec::new();
        let read = platform::open_regular(&path)
            .and_then(|(file, _)| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut content));
        unless_absent(read, &path)?;
        Ok(Self { path, content })
    }

    fn parse(&self) -> Result<IgnoreRules, Fault> {
        IgnoreRules::parse(&self.content).map_err(|reason| unusable(&self.path, &reason))
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct IgnoreFiles {
    main: IgnoreFile,
    copies: Vec<IgnoreFile>,
}

impl IgnoreFiles {
    pub(super) fn read(root: &Path) -> Result<Self, Fault> {
        let main = IgnoreFile::read(root.join(IGNORE_FILE))?;
        let copies = unless_absent(list_copies(root), root)?;
        if copies.len() > COPIES_MAX {
            let reason = format!("it has more than {COPIES_MAX} conflict copies");
            return Err(unusable(&main.path, &reason));
        }
        Ok(Self {
            main,
            copies: copies.into_iter().map(IgnoreFile::read).collect::<Result<_, _>>()?,
        })
    }

    pub(super) fn parse(&self) -> Result<IgnoreRules, Fault> {
        let mut rules = self.main.parse()?;
        rules.conflicting = self.copies.iter().map(IgnoreFile::parse).collect::<Result<_, _>>()?;
        Ok(rules)
    }
}

fn list_copies(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut copies = Vec::new();
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        let name = entry.file_name();
        let ending = name.to_str().and_then(|name| name.strip_prefix(IGNORE_FILE));
        // An editor's backup of a copy has a further suffix.
        if ending
            .is_some_and(|it| it.starts_with(' ') && it.ends_with(')') && conflict::is_copy(it))
            && entry.file_type()?.is_file()
        {
            copies.push(entry.path());
        }
    }
    copies.sort();
    Ok(copies)
}

fn unless_absent<T: Default>(result: io::Result<T>, path: &Path) -> Result<T, Fault> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result.map_err(|error| io_fault("cannot read", path, &error)),
    }
}

fn unusable(path: &Path, reason: &str) -> Fault {
    let shown = path.display();
    Fault::new(Kind::Invalid, format!("nothing syncs until you correct {shown}: {reason}"))
}
