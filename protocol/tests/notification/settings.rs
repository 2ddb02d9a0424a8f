//! URL-encoded filters and `Authorization` headers, which need feature level 4.

use protocol_metadata::metadata::notification::{Authorization, NotificationOp, Rule, query};
use protocol_metadata::metadata::{BucketSetting, FeatureLevel, Op, SettingOp, policy};
use serde_json::json;

use super::{cluster, cluster_at, drain, remove, rows, rule, set_rules, webhook};
use crate::cluster::{Applied, Cluster, LATEST, name};

fn filter(cluster: &mut Cluster, prefix: &str, suffix: &str) -> Applied {
    let events = vec!["s3:ObjectCreated:*".to_owned()];
    let rule = Rule { prefix: prefix.to_owned(), suffix: suffix.to_owned(), events, ..rule("r") };
    set_rules(cluster, "bob", "docs", vec![rule])
}

fn events_for(cluster: &mut Cluster, key: &str) -> usize {
    cluster.put("bob", &format!("docs/{key}")).unwrap();
    drain(cluster).len()
}

fn authorize() -> NotificationOp {
    let authorization = Some(Authorization::new("walrus".to_owned()));
    NotificationOp::ChangeAuthorized { name: name("hook"), change: Box::default(), authorization }
}

#[test]
fn a_filter_matches_as_written_and_url_decoded() {
    let mut cluster = cluster_at(3);
    filter(&mut cluster, "year%3D2026/", "").unwrap();
    assert_eq!(events_for(&mut cluster, "year=2026/a"), 0);
    cluster.raise_level(LATEST);
    for (prefix, suffix, key, expected) in [
        ("year%3D2026/", "", "year=2026/a", 1),
        ("year%3D2026/", "", "year=2025/a", 0),
        ("red+sea/", "%C3%A9", "red sea/é", 1),
        ("c++/", "", "c++/a", 1),
        ("%25", "", "%25", 1),
        ("%FF", "", "%FF", 1),
        ("other/", "", "%25", 0),
    ] {
        filter(&mut cluster, prefix, suffix).unwrap();
        assert_eq!(events_for(&mut cluster, key), expected, "{prefix} {key}");
        assert_eq!(query::rules(&cluster.state, &name("docs")).unwrap()[0].prefix, prefix);
    }
}

#[test]
fn an_encoded_prefix_reveals_no_folder_that_its_author_cannot_list() {
    let mut cluster = cluster();
    let statement = json!({
        "Effect": "Deny", "Principal": "*", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::docs",
        "Condition": { "StringLike": { "s3:prefix": "secret/*" } },
    });
    let document = json!({ "Statement": statement }).to_string();
    let policy = policy::parse(&document, &name("docs")).unwrap();
    let setting = BucketSetting::Policy(Some((policy, document)));
    cluster.admin(Op::Setting(SettingOp::Bucket { name: name("docs"), setting }));
    filter(&mut cluster, "secret/a+b", "").unwrap_err();
    filter(&mut cluster, "%73ecret/", "").unwrap();
    assert_eq!(events_for(&mut cluster, "secret/a"), 0);
}

#[test]
fn a_header_needs_an_administrator_and_goes_with_its_webhook() {
    let mut cluster = cluster_at(3);
    let op = Op::Notification(authorize());
    assert_eq!(op.required_level(), FeatureLevel(4));
    cluster.run("admin", op.clone()).unwrap_err();
    cluster.raise_level(LATEST);
    cluster.run("bob", op.clone()).unwrap_err();
    cluster.admin(op.clone());
    set_rules(&mut cluster, "bob", "docs", Vec::new()).unwrap();
    cluster.admin(remove(true));
    cluster.run("admin", op).unwrap_err();
    assert_eq!(rows(&cluster), 0);
    assert!(!cluster.state.values().any(|row| String::from_utf8_lossy(row).contains("walrus")));
}

#[test]
fn encodings_are_unchanged() {
    let authorization = Authorization::new("walrus".to_owned());
    let create =
        NotificationOp::CreateAuthorized { webhook: Box::new(webhook("hook")), authorization };
    let encode = |op| format!("command {}\n", hex::encode(postcard::to_allocvec(&op).unwrap()));
    let mut found = [create, authorize()].map(encode).concat();
    let mut cluster = cluster_at(3);
    cluster.raise_level(4);
    cluster.admin(Op::Notification(authorize()));
    filter(&mut cluster, "+", "").unwrap();
    for (key, value) in cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'!', 5 | 6, ..]))
    {
        found += &format!("row {}={}\n", hex::encode(key), hex::encode(value));
    }
    assert!(found == include_str!("settings_golden.txt"), "the encodings are now:\n{found}");
}
