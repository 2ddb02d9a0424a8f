//! Measures what `--encryption-key-file` costs, on large and on small objects.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;

use serde::Serialize;

use super::paired::{self, Data, Effect};
use super::report::Table;
use super::scratch::Scratch;

/// Target for every speed, relative to no encryption.
const RATIO_MIN: f64 = 0.9;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Encrypt {
    size_bytes: u64,
    rounds: u32,
    large: Effect,
    small: Effect,
}

/// Creates a key file and returns its path.
pub(super) fn write_key(scratch: &Scratch) -> anyhow::Result<String> {
    let key = std::path::absolute(scratch.path().join("encryption.key"))?;
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&key)?
        .write_all(&[b'k'; 32])?;
    Ok(key.to_string_lossy().into_owned())
}

pub(super) async fn run(scratch: &Scratch, size: u64, rounds: u32) -> anyhow::Result<Encrypt> {
    let key = write_key(scratch)?;
    let (flag, data) = (["--encryption-key-file", &*key], [Data::Random, Data::Small]);
    let [large, small] = paired::run(scratch, flag, data, size, rounds).await?;
    Ok(Encrypt { size_bytes: size, rounds, large, small })
}

impl Encrypt {
    pub(super) fn table(&self) -> Table {
        let title = format!(
            "encrypt: {} rounds of {} MiB, three peers and three replicas; ratios to no encryption",
            self.rounds,
            self.size_bytes >> 20
        );
        let effects = [("large objects", self.large), ("4 KiB objects", self.small)];
        let is_met = effects.iter().all(|(_, it)| it.put_ratio.min(it.get_ratio) >= RATIO_MIN);
        let (mut table, verdict) =
            (paired::table(title, &effects), if is_met { "met" } else { "MISSED" });
        table.remark(format!("PUT and GET ratios of at least {RATIO_MIN}: {verdict}"));
        table
    }
}
