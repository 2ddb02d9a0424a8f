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

#[cfg(test)]
mod tests {
    use super::{PathBuf, parse};

    #[test]
    fn an_invalid_choice_of_disks_is_explained() {
        let disks = ["/mnt/a", "/mnt/b"].map(PathBuf::from);
        assert_eq!(parse("1, 2", &disks).unwrap(), disks);
        assert!(parse("0", &disks).unwrap().is_empty());
        for (answer, reason) in
            [("3", "0 to 2"), ("a", "0 to 2"), ("0 1", "combined"), ("1 1", "twice")]
        {
            let error = parse(answer, &disks).unwrap_err().to_string();
            assert!(error.contains(reason), "{answer}: {error}");
        }
    }
}
