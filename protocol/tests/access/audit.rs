//! Tests of the audit log.

use protocol_base::limits::AUDIT_LOG_ENTRIES;
use protocol_metadata::metadata::{Access, AuditEntry, query};

use crate::cluster::{Cluster, LATEST, grant, restrict, token};

fn whole_log(cluster: &Cluster, page_rows: usize) -> Vec<AuditEntry> {
    let mut log: Vec<AuditEntry> = Vec::new();
    loop {
        let after = log.last().map(|entry| entry.index);
        let page = query::audit_log(&cluster.state, after, page_rows).unwrap();
        if page.is_empty() {
            return log;
        }
        log.extend(page);
    }
}

#[test]
fn it_records_who_did_what_from_level_2_on() {
    let mut cluster = Cluster::new();
    cluster.run("bob", grant("docs", "ann", Access::Read)).unwrap();
    cluster.admin(token("ann", 1, Some(30 * 86_400_000)));
    cluster.put("ann", "mine/a").unwrap();
    cluster.put("ann", "mine/b").unwrap();
    cluster.run("ann", restrict("ann", false)).unwrap_err();
    let line =
        |entry: &AuditEntry| format!("{}: {}", entry.actor.user().unwrap(), entry.describe().1);
    let expected = [
        "ann: create bucket mine",
        "admin: create token 11 for ann, valid for 30d",
        "bob: grant ann read access to bucket docs",
        &format!("admin: raise the feature level to {LATEST}"),
        "admin: raise the feature level to 3",
        "admin: create restricted user ann",
        "admin: raise the feature level to 2",
    ];
    assert_eq!(whole_log(&cluster, 2).iter().map(line).collect::<Vec<_>>(), expected);
}

#[test]
fn it_is_bounded_and_users_cannot_push_out_administrators() {
    let mut cluster = Cluster::new();
    let first = cluster.index + 1;
    let of_admin = whole_log(&cluster, 1000).into_iter().map(|entry| entry.index);
    assert_eq!(of_admin.len(), 4);
    for _ in 0..AUDIT_LOG_ENTRIES + 5 {
        cluster.run("bob", grant("docs", "ann", Access::Read)).unwrap();
    }
    let kept: Vec<u64> = whole_log(&cluster, 1000).iter().map(|entry| entry.index).collect();
    let expected = (first + 5..=cluster.index).rev().chain(of_admin);
    assert_eq!(kept, expected.collect::<Vec<_>>());
}
