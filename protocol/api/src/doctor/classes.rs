//! The `classes` check: whether the coded classes in use still fit, and conversions can proceed.

use super::Severity::{Failure, Warning};
use super::text::conversion;
use super::{Cause, Check, Facts, Rank};
use crate::{Peer, Status};

pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let counted = facts.safety.as_ref().and_then(|it| it.counted.as_ref());
    let classes = &status.classes;
    let peers: Vec<Peer> = status.peers.iter().map(|member| member.peer.clone()).collect();
    let mut absent = peers.iter().filter(|peer| !peer.is_online()).peekable();
    let is_night = absent.peek().is_some() && absent.all(|it| status.attendance.is_resting(it));
    for coded in &classes.coded {
        let offline = status.attendance.offline_holders(&peers, coded.width());
        let class = &coded.class;
        if let Some(unmet) = &coded.unmet {
            let remedy = "Add a peer, correct the zones, or give its buckets another class, which may tolerate fewer losses. `shoal bucket classes` lists the choices.";
            let severity = if coded.peers_tolerated == 0 { Failure } else { Warning };
            let advice = format!("add a machine or zone for storage class {class}");
            check.report(severity, unmet, remedy).about(class).advise(Rank::Urgent, advice);
        }
        let remedy = "Start the offline peers, or replace those that are lost for good.";
        if offline > coded.peers_tolerated && counted.is_none_or(|it| it.has_unreadable) {
            check
                .report(Failure, format!("some data of class {class} may be unreadable"), remedy)
                .about(class)
                .follows_from(Cause::RestingMachines);
        } else if !is_night
            && offline > 0
            && offline >= coded.peers_tolerated
            && counted.is_none_or(|it| it.margin.peers == 0)
        {
            check
                .report(Warning, format!("class {class} may not survive another loss"), remedy)
                .about(class);
        }
    }
    if let Some(message) = conversion(classes).filter(|_| classes.waiting_for.is_some()) {
        let remedy = "Remove the cause, and the conversion resumes. The data stays readable in its old class meanwhile.";
        check.report(if is_night { super::Severity::Ok } else { Warning }, message, remedy);
    }
    if classes.coded.is_empty() {
        return;
    }
    let tolerances = classes.coded.iter().map(|coded| {
        let noun = if coded.peers_tolerated == 1 { "peer" } else { "peers" };
        format!("class {} tolerates the loss of {} {noun}", coded.class, coded.peers_tolerated)
    });
    check.or_pass(tolerances.collect::<Vec<_>>().join("; "));
}

#[cfg(test)]
mod tests {
    use crate::{CodedClass, Peer, PeerStatus};

    use super::super::Severity::{self, Failure, Warning};
    use super::{Check, Facts, check};
    use crate::doctor::Snapshot;

    /// Checks a cluster that uses class 2+1 and has this many offline peers.
    fn findings(offline: usize, change: fn(&mut Snapshot)) -> Vec<(Severity, String)> {
        let mut snapshot = Snapshot::default();
        let peer = Peer { capacity: 1, state: "dead".into(), ..Peer::default() };
        snapshot.status.peers = vec![PeerStatus { peer, ..PeerStatus::default() }; offline];
        snapshot.status.classes.coded =
            vec![CodedClass { class: "2+1".into(), peers_tolerated: 1, unmet: None }];
        change(&mut snapshot);
        let mut found = Check::new("classes");
        check(&mut found, &snapshot.status, &Facts::default());
        found.findings.into_iter().map(|found| (found.severity, found.message)).collect()
    }

    #[test]
    fn offline_peers_are_weighed_against_the_class() {
        assert_eq!(findings(0, |it| it.status.classes.coded.clear()), []);
        for (offline, severity, message) in [
            (0, Severity::Ok, "class 2+1 tolerates the loss of 1 peer"),
            (1, Warning, "class 2+1 may not survive another loss"),
            (2, Failure, "some data of class 2+1 may be unreadable"),
        ] {
            assert_eq!(findings(offline, |_| {}), [(severity, message.to_owned())]);
        }
    }

    #[test]
    fn an_unmet_class_and_a_waiting_conversion_are_reported() {
        let unmet =
            findings(0, |it| it.status.classes.coded[0].unmet = Some("too few zones".into()));
        assert_eq!(unmet, [(Warning, "too few zones".to_owned())]);
        assert_eq!(findings(0, |it| it.status.classes.pending_versions = 2)[0].0, Severity::Ok);
        let waiting = findings(0, |it| {
            it.status.classes.pending_versions = 2;
            it.status.classes.waiting_for = Some("free space on peer a".into());
        });
        assert_eq!(waiting[0].0, Warning);
        assert!(waiting[0].1.ends_with("waiting for free space on peer a."), "{waiting:?}");
    }
}
