//! Parses the answer to setup's question about disks.

use std::path::PathBuf;

use anyhow::{Context, ensure};

/// Returns the chosen `disks`, which are numbered from 1. An empty result means the data directory.
pub(super) fn parse(answer: &str, disks: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut chosen = Vec::new();
    if answer == "0" {
        return Ok(chosen);
    }
    for word in answer.split([' ', ',']).filter(|word| !word.is_empty()) {
        ensure!(word != "0", "0 cannot be combined with other disks");
        let disk = word.parse::<usize>().ok().and_then(|number| disks.get(number.checked_sub(1)?));
        let disk =
            disk.with_context(|| format!("{word:?} is not a number from 0 to {}", disks.len()))?;
        ensure!(!chosen.contains(disk), "{word} is listed twice");
        chosen.push(disk.clone());
    }
    Ok(chosen)
}
