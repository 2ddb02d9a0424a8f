//! Finds the system's programs, and checks that they can be confined.

use std::path::PathBuf;

use anyhow::bail;
use rustix::fs::{Access, access};

use crate::child::files;

/// Returns the real path of a program on `PATH`, or an error if it is installed but unsafe to use.
pub(super) fn find(
    name: &str,
    private_paths: &[PathBuf],
    sandbox_problem: Option<String>,
) -> anyhow::Result<Option<PathBuf>> {
    let directories = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&directories)
        .filter(|directory| directory.is_absolute())
        .filter_map(|directory| directory.join(name).canonicalize().ok())
        .find(|path| path.is_file() && access(path, Access::EXEC_OK).is_ok());
    let Some(program) = found else { return Ok(None) };
    if let Some(remedy) = sandbox_problem {
        bail!("{name} cannot be confined; {remedy}");
    }
    let private_paths = resolve(private_paths);
    for readable in resolve(&files::readable_by(&program)) {
        if let Some(private) = private_paths.iter().find(|path| path.starts_with(&readable)) {
            bail!(
                "{name} could read {}; move that out of {}",
                private.display(),
                readable.display()
            );
        }
    }
    Ok(Some(program))
}

/// Returns the real paths of those of `paths` that exist.
fn resolve(paths: &[PathBuf]) -> Vec<PathBuf> {
    paths.iter().filter_map(|path| path.canonicalize().ok()).collect()
}
