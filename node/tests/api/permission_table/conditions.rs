//! Repeats the table's policy columns under a policy that gives the same rights through conditions.
//! A route that skips a condition, or tests it against the wrong request, then differs from the table.

use super::check_columns;
use super::table::{self, FIRST_POLICY_COLUMN, FIRST_SHARE_COLUMN};
use super::world::World;
use crate::api::policy_documents::{allow, deny, document, when};

/// Conditions that no request of the table meets.
const UNMET: [[&str; 3]; 9] = [
    ["StringEquals", "s3:ExistingObjectTag/owner", "${aws:username}"],
    ["StringEquals", "s3:RequestObjectTag/owner", "${aws:username}"],
    ["StringLike", "s3:x-amz-copy-source", "elsewhere/*"],
    ["StringEquals", "s3:x-amz-storage-class", "ONEZONE_IA"],
    ["StringEquals", "s3:x-amz-acl", "bucket-owner-read"],
    ["StringEquals", "s3:authType", "REST-QUERY-STRING"],
    ["Null", "aws:Referer", "false"],
    ["Bool", "aws:SecureTransport", "true"],
    ["NotIpAddress", "aws:SourceIp", "127.0.0.0/8"],
];

fn conditional_policy(bucket: &str) -> String {
    let all = format!("{bucket} {bucket}/*");
    let only_for = |user: &str, statement| {
        let local = when(statement, "IpAddress", "aws:SourceIp", "127.0.0.0/8");
        when(local, "StringEqualsIgnoreCase", "aws:userid", user.to_uppercase())
    };
    let mut statements = vec![
        only_for("anonymous", allow("*", "GetObject ListBucket", &all)),
        only_for("denied", deny("*", "*", &all)),
    ];
    for (user, prefix) in [("inside", "name-*"), ("inside", "se*"), ("outside", "home/*")] {
        let listing = when(allow("*", "List*", bucket), "StringLike", "s3:prefix", prefix);
        statements.push(only_for(user, listing));
        statements.push(only_for(user, allow("*", "*", &format!("{bucket}/{prefix}"))));
    }
    for [operator, key, value] in UNMET {
        statements.push(when(allow("outside", "*", &all), operator, key, value));
        // A search cannot test tags, so a Deny of reads by tag would hide every object from it.
        let actions = if key.contains("Existing") { "Put* Delete*" } else { "*" };
        statements.push(when(deny("inside", actions, &all), operator, key, value));
    }
    document(&statements)
}

async fn check(mode: &'static str) {
    let mut rows = table::rows();
    rows.retain(|row| row.modes.contains(&mode));
    let mut world = World::start(Some(mode)).await;
    world.use_policy(conditional_policy);
    let differences =
        check_columns(&mut world, &rows, FIRST_POLICY_COLUMN..FIRST_SHARE_COLUMN).await;
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[tokio::test]
#[ignore = "long"]
async fn native_buckets() {
    check("native").await;
}

#[tokio::test]
#[ignore = "long"]
async fn locked_buckets() {
    check("locked").await;
}
