//! The table of all checks: who may read their findings, and when those raise an alert.

use std::time::Duration;

use super::Severity::{self, Failure, Warning};
use super::{
    Check, Facts, access, alert_path, capacity, checks, classes, copies, disks, features, follows,
    homes, https, links, machines, newer_names, part_time, reclaimable, space, timeouts,
    trash_periods,
};
use crate::Status;

/// Longer than a machine takes to restart.
pub(crate) const REBOOT_TIME: Duration = Duration::from_mins(5);
const HOUR: Duration = Duration::from_hours(1);

/// Which findings of a check raise an alert, besides those that have a [`super::Concern`] of their own.
#[derive(Clone, Copy, Debug)]
pub enum Alerts {
    /// Those of at least this severity, once they have lasted this long.
    From(Severity, Duration),
    /// None, for this reason.
    Never(&'static str),
}

/// A check and its policy.
#[derive(Debug)]
pub struct Rule {
    pub name: &'static str,
    pub(super) run: fn(&mut Check, &Status, &Facts),
    /// The kind of problem, as a clause that every user may read.
    problem: &'static str,
    pub alerts: Alerts,
    /// Whether the findings can name files, accounts or receivers, which only administrators see.
    pub(super) is_private: bool,
    /// Whether the remedies restart, upgrade or remove a peer.
    pub(super) is_disruptive: bool,
}

impl Rule {
    /// Returns a public check whose lasting failures raise an alert.
    const fn new(
        name: &'static str,
        run: fn(&mut Check, &Status, &Facts),
        problem: &'static str,
    ) -> Self {
        let alerts = Alerts::From(Failure, REBOOT_TIME);
        Self { name, run, problem, alerts, is_private: false, is_disruptive: false }
    }

    const fn warns_after(self, delay: Duration) -> Self {
        Self { alerts: Alerts::From(Warning, delay), ..self }
    }

    const fn never_alerts(self, reason: &'static str) -> Self {
        Self { alerts: Alerts::Never(reason), ..self }
    }

    const fn private(self) -> Self {
        Self { is_private: true, ..self }
    }

    const fn disruptive(self) -> Self {
        Self { is_disruptive: true, ..self }
    }

    /// Returns the kind of problem that a check finds. A newer peer may name an unknown check.
    pub(crate) fn problem_of(check: &str) -> &'static str {
        let rule = RULES.iter().find(|rule| rule.name == check);
        rule.map_or("something needs attention", |rule| rule.problem)
    }
}

const CHOSEN: &str = "the owner chose this, and it does not arise by itself";
const CONSEQUENCE: &str = "the machine or disk that causes it raises its own alert";

/// Every check. Of two equally serious findings, the earlier check's comes first.
pub const RULES: &[Rule] = &[
    Rule::new("newer-names", newer_names::check, "a disk has files that the cluster lacks"),
    Rule::new("copies", copies::margin, "files have too few copies").never_alerts(CONSEQUENCE),
    Rule::new("two-machines", copies::two_machines, "two machines cannot cover for each other")
        .never_alerts(CHOSEN),
    Rule::new("reachability", checks::reachability, "machines cannot reach each other")
        .disruptive(),
    Rule::new("quorum", checks::quorum, "too few machines can vote"),
    Rule::new("part-time", part_time::check, "some machines are not always on")
        .never_alerts(CHOSEN),
    Rule::new("voters", part_time::voters, "machines without files have most of the votes")
        .never_alerts(CHOSEN),
    Rule::new("links", links::check, "a link is slow").never_alerts("it only informs"),
    Rule::new("disks", disks::check, "a disk needs attention").disruptive(),
    Rule::new("disk-errors", disks::errors, "a disk keeps failing").disruptive(),
    Rule::new("file-systems", disks::file_systems, "a file system can lose files")
        .never_alerts(CHOSEN)
        .disruptive(),
    Rule::new("capacity", capacity::check, "space is running out"),
    Rule::new("disk-space", space::check, "space is running out"),
    Rule::new("trash", reclaimable::check, "the trash and old versions take up space")
        .never_alerts("the shortage of space raises its own alert")
        .private(),
    Rule::new("replication", checks::replication, "files cannot get all their copies"),
    Rule::new("single-copies", copies::single_copies, "recent files have one copy")
        .never_alerts(CONSEQUENCE),
    Rule::new("classes", classes::check, "a storage class lacks machines"),
    Rule::new("drains", checks::drains, "a machine is leaving").never_alerts(CHOSEN),
    Rule::new("rescue-copy", disks::rescue_copies, "a disk's rescue copy is out of date")
        .warns_after(HOUR),
    Rule::new("alerts", alert_path::check, "alerts may not arrive").warns_after(HOUR).private(),
    Rule::new("lone-machine", alert_path::lone_machine, "this machine's death would go unreported")
        .never_alerts(CHOSEN),
    Rule::new("certificates", https::certificates, "a certificate needs attention")
        .warns_after(HOUR),
    Rule::new("sign-on", features::sign_on, "accounts do not follow the sign-on provider")
        .warns_after(HOUR)
        .private(),
    Rule::new("follows", follows::follows, "a followed folder is not up to date").private(),
    Rule::new("followers", follows::followers, "a friend's copy of a folder is not up to date")
        .never_alerts("the friend is alerted, and must not be able to raise alerts here")
        .private(),
    Rule::new("webhooks", features::webhooks, "a webhook is not getting its events")
        .warns_after(HOUR)
        .private(),
    Rule::new("friends", follows::friends, "a friend cannot be reached")
        .never_alerts("a friend may turn their machines off, and a stalled follow alerts"),
    Rule::new("relays", super::relays::check, "a relay needs attention")
        .never_alerts("a link may work without its relay, and a stalled follow alerts")
        .private(),
    Rule::new("clock-skew", machines::clock_skew, "a machine's clock is wrong"),
    Rule::new("file-limits", machines::file_limits, "a machine is short of file descriptors")
        .disruptive(),
    Rule::new("programs", machines::programs, "a program for documents does not work")
        .warns_after(HOUR),
    Rule::new("thumbnails", machines::thumbnails, "a thumbnail program is missing")
        .never_alerts("the programs are optional"),
    Rule::new("local-name", https::local_name, "the cluster's local name does not work")
        .never_alerts("the machines' addresses still work"),
    Rule::new("timeouts", timeouts::check, "the timeouts are too short for this network")
        .never_alerts("a busy link causes it, and a machine that drops out alerts"),
    Rule::new("gc", checks::paused_gc, "garbage collection is paused").never_alerts(CHOSEN),
    Rule::new("deliveries", checks::held_deliveries, "alerts and webhooks are held")
        .never_alerts("no alert is sent while they are held"),
    Rule::new("https", https::plain_http, "a machine does not use HTTPS").never_alerts(CHOSEN),
    Rule::new("encryption", features::encryption, "some machines do not encrypt")
        .never_alerts(CHOSEN),
    Rule::new("admin-token", features::admin_token, "an old administrator's token still works")
        .never_alerts(CHOSEN)
        .private(),
    Rule::new("homes", homes::check, "a bucket is named like a home but is not private")
        .never_alerts(CHOSEN)
        .private(),
    Rule::new("access", access::check, "some accounts or keys reach more than they were given")
        .never_alerts(CHOSEN)
        .private(),
    Rule::new("trash-period", trash_periods::check, "a bucket keeps deleted files only briefly")
        .never_alerts(CHOSEN)
        .private(),
    Rule::new("versions", machines::versions, "an upgrade is unfinished")
        .never_alerts(CHOSEN)
        .disruptive(),
    Rule::new("zones", checks::zones, "copies share a zone").never_alerts(CHOSEN),
];
