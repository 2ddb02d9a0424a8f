//! Reports the blocks disks that name files which the cluster's history lacks.

use super::Severity::{Failure, Unknown};
use super::https::reports;
use super::text::{name, shell_word};
use super::{Check, Facts, Rank};
use crate::{NewerNames, Status};

const GIVE_UP: &str = "`shoal gc --resume --give-up-newer-names` gives up those files for good.";

const ADVICE: &str = "a disk has files that the cluster has forgotten, so run `shoal doctor`";

impl NewerNames {
    /// Says what the disk knows.
    pub fn message(&self, disk: &str, peer: &str) -> String {
        format!("{disk} on {peer} is ahead of the cluster's history: {}", self.contents)
    }

    /// Says how to export the files, to recover them or to give them up.
    pub fn remedy(&self, peer: &str) -> String {
        let disks: Vec<_> = self.disks.iter().map(|disk| shell_word(disk)).collect();
        let (disks, file) = (disks.join(" "), shell_word(&self.file));
        format!(
            "Garbage collection waits meanwhile. To copy the files out, stop {peer} and run \
             `sudo shoald export {disks} --from {file} --to restored` there. To return the cluster to these \
             names instead, stop every peer and run `sudo shoald recover --from {file}` on {peer}. It first lists \
             what that gives up: later changes and, without encryption, all passwords, keys and friends. \
             The others then need --rejoin and a \
             ticket from `shoal cluster invite`. Otherwise {GIVE_UP}"
        )
    }
}

pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    for (peer, details) in reports(status) {
        for (disk, names) in &details.newer_names {
            let (message, remedy) = (names.message(disk, name(peer)), names.remedy(name(peer)));
            let finding = check.report(Failure, message, &remedy).on(peer).about(disk);
            finding.advise(Rank::Urgent, ADVICE).endanger_files();
        }
    }
    if check.findings.is_empty() && check.read(&facts.is_held_for_names) == Some(&true) {
        let message = "garbage collection waits for a disk that was ahead of the cluster's history, and no peer reports that disk now";
        let remedy = format!(
            "Start any offline peer, mount any missing disk, and run `shoal doctor` again. Otherwise {GIVE_UP}"
        );
        check.report(Failure, message, &remedy).advise(Rank::Urgent, ADVICE).endanger_files();
    }
    for (peer, details) in reports(status) {
        for disk in &details.uncompared_disks {
            let message = format!(
                "{} has not compared the names on {disk} with the cluster's yet",
                name(peer)
            );
            let remedy =
                "Run `shoal doctor` again once the peer has caught up, which needs a quorum.";
            check.report(Unknown, message, remedy).on(peer).about(disk);
        }
    }
}
