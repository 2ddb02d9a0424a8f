//! Commands on the cluster's URL, degraded writes and certificate records.

use protocol_metadata::metadata::https::{
    ACME_DOMAINS_MAX, AcmeRecord, Authority, HttpsOp, RECORD_BYTES_MAX,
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
    let error = Some("e".repeat(FIELD_BYTES));
    let record = AcmeRecord { revision: 1, domain: domain(number), error, ..AcmeRecord::default() };
    Op::Setting(SettingOp::Https(HttpsOp::SetAcme(Box::new(record))))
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
        ],
    );
}
