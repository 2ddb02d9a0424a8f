//! Commands on the cluster's URL, degraded writes and certificate records.

use protocol_metadata::metadata::alerts::{AlertOp, RECEIVER_BYTES_MAX, RECEIVERS_MAX, Receiver};
use protocol_metadata::metadata::https::{
    ACME_DOMAINS_MAX, AcmeAccount, AcmePause, AcmeRecord, Authority, HttpsOp, RECORD_BYTES_MAX,
};
use protocol_metadata::metadata::{Actor, Op, SettingOp};

use super::world::World;

/// The size of a record's largest field, which leaves room for the others.
const FIELD_BYTES: usize = RECORD_BYTES_MAX - 300;

fn domain(number: usize) -> String {
    format!("{}d{number:02}", "a.".repeat(125))
}

fn set_authority(revision: u64) -> Op {
    let names = vec!["a".to_owned(); FIELD_BYTES / 2];
    let authority = Authority { revision, names, ..Authority::default() };
    Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(Box::new(authority))))
}

fn add_domain(number: usize) -> Op {
    let account = Some(AcmeAccount { url: "u".repeat(FIELD_BYTES), ..AcmeAccount::default() });
    let record =
        AcmeRecord { revision: 1, domain: domain(number), account, ..AcmeRecord::default() };
    Op::Setting(SettingOp::Https(HttpsOp::SetAcme(Box::new(record))))
}

pub(super) fn most_alert_receivers(world: &mut World) {
    world.state = "most and largest receivers of alerts";
    let add = |number: usize| {
        let label = format!("{number:0width$}", width = RECEIVER_BYTES_MAX - 16);
        Op::from(AlertOp::Add(Box::new(Receiver { label, ..Receiver::default() })))
    };
    let id = world.run_as(Actor::System, add(0));
    for number in 2..RECEIVERS_MAX {
        world.run_as(Actor::System, add(number));
    }
    world.measure(Actor::System, [add(1), AlertOp::Remove { id }.into()]);
}

pub(super) fn largest_records(world: &mut World) {
    world.state = "most and largest certificate records";
    world.run_as(Actor::System, set_authority(1));
    for number in 0..ACME_DOMAINS_MAX {
        world.run_as(Actor::System, add_domain(number));
    }
    world.measure(
        Actor::System,
        [
            set_authority(2),
            add_domain(ACME_DOMAINS_MAX),
            Op::Setting(SettingOp::ClusterUrl(Some(format!("https://{}:65535", domain(0))))),
            Op::Setting(SettingOp::DegradedWrites(true)),
            Op::Setting(SettingOp::WaitForZones(false)),
            Op::Setting(SettingOp::ListPeople(true)),
            Op::Setting(SettingOp::HoldDeliveries(true)),
        ],
    );
    let revision = 2;
    let authority = Box::new(Authority { revision, ..Authority::default() });
    let pause = AcmePause { directory: "d".repeat(FIELD_BYTES), ..AcmePause::default() };
    let ops = [
        HttpsOp::ReplaceAuthority { authority, cross_certificates: vec![vec![]; FIELD_BYTES] },
        HttpsOp::ForgetRetired { revision, domain: domain(1) },
        HttpsOp::PauseAcme { domain: domain(1), pause },
    ];
    world.measure(Actor::System, ops.map(|op| Op::Setting(SettingOp::Https(op))));
}
