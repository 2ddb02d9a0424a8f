//! Tests that a peer drops a partition only when its replicas are known to hold it.

use protocol_base::limits::REPAIR_CONFIRMED_FOR;
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;
use protocol_base::{PeerId, Prng};

use super::{Confirmations, KeepReason, may_drop};
use crate::repair::testing::{desired, peer, placement, row, secs, summary};
use crate::repair::{Absence, Row, Summary, View};

const OWN: u64 = 1;

/// A peer with one surplus row, which all three assigned replicas have confirmed.
struct Case {
    row: Row,
    summary: Summary,
    confirmations: Confirmations,
    holders: Vec<PeerId>,
}

fn case() -> Case {
    let placement = placement(5, 3);
    let mut prng = Prng::new(1);
    let mut row_of = || row(&mut prng, 1);
    let mut found = row_of();
    while placement.is_replica(found.partition(), peer(OWN)) {
        found = row_of();
    }
    let summary = summary([&found]);
    let holders: Vec<PeerId> = placement.replica_set(found.partition()).collect();
    let mut confirmations = Confirmations::new();
    for (at, holder) in (10..).zip(&holders) {
        let partition = found.partition();
        let state = (partition, summary.stamp(partition));
        confirmations.confirm(secs(at), Epoch(1), state, *holder);
    }
    Case { row: found, summary, confirmations, holders }
}

impl Case {
    fn may_drop_at(
        &self,
        at: u64,
        absent: &[(PeerId, Absence)],
    ) -> Result<Vec<PeerId>, KeepReason> {
        let numbers = |id: PeerId| (1..=5).find(|number| peer(*number) == id).unwrap();
        let absent: Vec<_> = absent.iter().map(|(id, absence)| (numbers(*id), *absence)).collect();
        let desired = desired(&placement(5, 3), &absent);
        let view = View { own: peer(OWN), desired: &desired, summary: &self.summary };
        let evidence = may_drop(&view, secs(at), self.partition(), &self.confirmations)?;
        assert_eq!(evidence.until, secs(10).after(REPAIR_CONFIRMED_FOR));
        assert_eq!(evidence.stamp, self.summary.stamp(self.partition()));
        Ok(evidence.holders)
    }

    fn partition(&self) -> Partition {
        self.row.partition()
    }
}

#[test]
fn drops_once_all_replicas_confirm() {
    let case = case();
    assert_eq!(case.may_drop_at(15, &[]), Ok(case.holders.clone()));
}

#[test]
fn confirmations_expire() {
    let case = case();
    let last = 10 + REPAIR_CONFIRMED_FOR.as_secs();
    assert!(case.may_drop_at(last, &[]).is_ok());
    assert_eq!(case.may_drop_at(last + 1, &[]), Err(KeepReason::Unconfirmed(case.holders[0])));
}

#[test]
fn local_change_invalidates_confirmations() {
    let mut case = case();
    let later = Row { owner: crate::repair::testing::owner(9), ..case.row };
    case.summary.insert(&later);
    assert_eq!(case.may_drop_at(15, &[]), Err(KeepReason::Unconfirmed(case.holders[0])));
    // Undoing the change does not help, because the comparison may have read the state in between.
    case.summary.remove(&later);
    assert_eq!(case.may_drop_at(15, &[]), Err(KeepReason::Unconfirmed(case.holders[0])));
}

#[test]
fn keeps_surplus_while_a_replica_is_offline() {
    let case = case();
    let away = case.holders[1];
    assert_eq!(case.may_drop_at(15, &[(away, Absence::Brief)]), Err(KeepReason::TooFew));
    let kept = case.may_drop_at(15, &[(away, Absence::Replaced)]);
    assert!(matches!(kept, Err(KeepReason::TooFew | KeepReason::StandsIn)), "{kept:?}");
}

#[test]
fn new_epoch_invalidates_confirmations() {
    let mut case = case();
    let state = (case.partition(), case.summary.stamp(case.partition()));
    case.confirmations.confirm(secs(14), Epoch(2), state, case.holders[0]);
    assert_eq!(case.may_drop_at(15, &[]), Err(KeepReason::Unconfirmed(case.holders[0])));
}

#[test]
fn assigned_replica_never_drops() {
    let case = case();
    let desired = desired(&placement(5, 3), &[]);
    let view = View { own: case.holders[2], desired: &desired, summary: &case.summary };
    let kept = may_drop(&view, secs(15), case.partition(), &case.confirmations);
    assert_eq!(kept, Err(KeepReason::Member));
}
