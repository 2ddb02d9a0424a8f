//! The revisions, limits and secrecy of certificate records.

use protocol_metadata::metadata::https::{self, ACME_DOMAINS_MAX, AcmePause, RECORD_BYTES_MAX};
use protocol_metadata::metadata::{SettingRefusal, rescue};

use super::*;
use crate::cluster::command_line;

#[test]
fn each_record_accepts_only_its_next_revision() {
    let mut cluster = Cluster::new();
    let records: [fn(u64) -> Op; 3] = [
        |revision| set_authority(authority(revision)),
        |revision| set_acme(acme("example.net", revision)),
        |revision| set_acme(acme("example.net.test", revision)),
    ];
    for store in records {
        for next in 1..=2 {
            for wrong in [next - 1, next + 1, u64::MAX] {
                let refused = refusal(&mut cluster, Actor::System, store(wrong));
                assert_eq!(refused, Refusal::from(SettingRefusal::StaleRevision));
                // A peer retries after a conflict, but gives up on an invalid command.
                assert_eq!(Fault::from(refused).kind, Kind::Conflict);
            }
            cluster.apply(Actor::System, store(next)).unwrap();
        }
    }
    assert_eq!(https::authority(&cluster.state), Ok(Some(authority(2))));
    assert_eq!(https::acme_record(&cluster.state, "example.net"), Ok(acme("example.net", 2)));
    assert_eq!(https::acme_record(&cluster.state, "example").unwrap().revision, 0);
}

fn domain(number: usize) -> String {
    format!("d{number}.example.net")
}

/// Returns a cluster with the most ACME records. The last domain has the oldest order.
fn full_cluster() -> Cluster {
    let mut cluster = Cluster::new();
    for number in 1..=ACME_DOMAINS_MAX {
        let ordered_at = WallTime::from_unix_millis(100 - number as u64);
        let record = AcmeRecord { ordered_at, ..acme(&domain(number), 1) };
        cluster.apply(Actor::System, set_acme(record)).unwrap();
    }
    cluster
}

#[test]
fn an_invalid_or_oversized_record_is_refused_and_evicts_nothing() {
    let mut cluster = full_cluster();
    let error = Some("e".repeat(RECORD_BYTES_MAX));
    let oversized = [
        set_authority(Authority { certificate: vec![0; RECORD_BYTES_MAX], ..authority(1) }),
        set_acme(AcmeRecord { error, ..acme("example.net", 1) }),
    ];
    let misnamed = ["", "Example.net", "*.example.net", "a\0b"].map(|it| set_acme(acme(it, 1)));
    for op in oversized.into_iter().chain(misnamed) {
        assert_eq!(Fault::from(refusal(&mut cluster, Actor::System, op)).kind, Kind::Invalid);
    }
}

#[test]
fn a_further_domain_evicts_a_failed_order_before_the_oldest_certificate() {
    let mut cluster = full_cluster();
    for (added, revision) in [("typo.test", 1), ("typo.test", 2), ("other.test", 1)] {
        let failed = AcmeRecord { certificate: None, ..acme(added, revision) };
        cluster.apply(Actor::System, set_acme(failed)).unwrap();
        let records = https::acme_records(&cluster.state).unwrap();
        let stored: Vec<_> = records.into_iter().map(|record| record.domain).collect();
        let expected = (1..ACME_DOMAINS_MAX).map(domain).chain([added.to_owned()]);
        assert_eq!(stored, expected.collect::<Vec<_>>());
        assert_eq!(option_rows(&cluster).len(), ACME_DOMAINS_MAX);
    }
}

#[test]
fn keys_reach_neither_the_audit_log_nor_debug_output() {
    let mut rows = configured(Cluster::new()).state;
    rows.retain(|_, value| value.windows(KEY.len()).any(|bytes| bytes == KEY));
    let tables: Vec<u8> = rows.keys().map(|key| key[0]).collect();
    assert_eq!(tables, b"++");
    let printed = format!("{:?}", commands());
    assert!(!printed.contains(&KEY[0].to_string()), "{printed}");
}

#[test]
fn a_replacement_retires_the_acme_keys_from_level_5_in_a_fixed_encoding() {
    let mut cluster = Cluster::at_level(4);
    cluster.apply(Actor::System, set_acme(acme("a", 1))).unwrap();
    let pause = AcmePause { directory: "d".into(), until: WallTime::from_unix_millis(7) };
    let authority = Box::new(Authority { revision: 1, ..Authority::default() });
    let [replace, pause, forget] = [
        (
            HttpsOp::ReplaceAuthority { authority, cross_certificates: vec![vec![9]] },
            "020100000000010109",
        ),
        (HttpsOp::PauseAcme { domain: "a".into(), pause }, "040161016407"),
        (HttpsOp::ForgetRetired { revision: 1, domain: "a".into() }, "03010161"),
    ]
    .map(|(op, encoding)| {
        let op = Op::Setting(SettingOp::Https(op));
        assert!(command_line(op.clone()).ends_with(encoding), "{op:?}");
        assert!(refusal(&mut cluster, Actor::System, op.clone()).to_string().contains("level 5"));
        op
    });
    cluster.raise_level(7);
    cluster.admin(replace);
    let served = AcmeRecord { account: None, attempts: 0, ..acme("a", 2) };
    assert_eq!(https::acme_record(&cluster.state, "a"), Ok(served));
    cluster.apply(Actor::System, pause).unwrap();
    let rows = option_rows(&cluster).split_off(2);
    let lines: Vec<_> =
        rows.iter().map(|(key, value)| hex::encode(key) + "=" + &hex::encode(value)).collect();
    let retired = "2b11fffffffffffffffe61=010101610164017504dededede010163";
    assert_eq!(lines, ["2b10=01010109", retired, "2b1261=01016407"]);
    assert!(rescue::omit_secrets(rows).unwrap().is_empty());

    refusal(&mut cluster, Actor::User(name("admin")), forget.clone());
    cluster.apply(Actor::System, forget).unwrap();
    assert_eq!(https::retired_acme(&cluster.state), Ok(Vec::new()));
}
