//! Builds and controls the `LD_PRELOAD` library that stops, fails, skips or delays a process's syncs.
//!
//! It sees the calls that go through the C library, which include those of `std` and RocksDB.

use std::fs;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::harness::output_of;

/// The pattern that matches every path.
pub(super) const ANY_PATH: &str = "/";

/// What happens to a selected sync. The numbers match those in `shim.c`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncFault {
    /// The process stops before the sync, so that the scenario can cut the power there.
    Stop = 1,
    /// The sync does nothing and fails with `EIO`.
    Fail = 2,
    /// The sync does nothing and succeeds.
    Skip = 3,
    /// The sync takes a second longer.
    Delay = 4,
}

/// The library and its current rule. It changes nothing until [`Self::arm`] is called.
#[derive(Debug)]
pub(super) struct SyncShim {
    folder: TempDir,
    /// The number of rules so far.
    serial: u32,
}

impl SyncShim {
    pub(super) fn build(folder: TempDir) -> anyhow::Result<Self> {
        let shim = Self { folder, serial: 0 };
        fs::write(shim.file("shim.c"), include_str!("shim.c"))?;
        output_of(
            Command::new("cc")
                .args(["-shared", "-fPIC", "-pthread", "-o"])
                .args([shim.library(), shim.file("shim.c")])
                .arg(format!("-DRULE_FILE=\"{}\"", shim.file("rule").display()))
                .arg(format!("-DHITS_FILE=\"{}\"", shim.file("hits").display())),
        )?;
        Ok(shim)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns the value for `LD_PRELOAD`.
    pub(super) fn library(&self) -> PathBuf {
        self.file("shim.so")
    }

    /// Applies `fault` to some syncs of the paths that contain `pattern`. Each process numbers
    /// those syncs from 1, starting now or when it starts.
    pub(super) fn arm(
        &mut self,
        fault: SyncFault,
        numbers: RangeInclusive<u32>,
        pattern: &str,
    ) -> anyhow::Result<()> {
        self.serial += 1;
        let (first, last) = numbers.into_inner();
        let rule = format!("{} {} {first} {last} {pattern}", self.serial, fault as u8);
        fs::write(self.file("hits"), "")?;
        fs::write(self.file("rule.new"), rule)?;
        Ok(fs::rename(self.file("rule.new"), self.file("rule"))?)
    }

    pub(super) fn disarm(&self) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.file("rule"))?)
    }

    /// Returns the paths of the syncs that the last rule affected.
    pub(super) fn hits(&self) -> Vec<String> {
        let hits = fs::read_to_string(self.file("hits")).unwrap_or_default();
        hits.lines().map(str::to_owned).collect()
    }

    /// Returns the path of the first sync that the last rule affected, if there was one.
    pub(super) fn first_hit(&self) -> Option<String> {
        self.hits().into_iter().next()
    }
}
