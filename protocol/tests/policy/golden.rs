//! Golden vectors for the commands, log entries, refusals and rows of policies, websites and
//! encryption. They must never change.

use protocol_api::s3::customer_key::{Nonce, SealedManifest};
use protocol_base::{OwnerId, WallTime};
use protocol_metadata::metadata::policy::{Acl, Header, Ownership, PublicAccessBlock};
use protocol_metadata::metadata::s3::{
    Algorithm, Attributes, Checksum, Manifest, PartSummary, RoutingRule, Scheme, VersionId, Website,
};
use protocol_metadata::metadata::{ClockReading, Command, RequestId, StampedCommand};

use super::encryption::join;
use super::*;
use crate::cluster::assert_golden;

/// Returns a policy with every kind of principal, pattern, key and test.
fn statements() -> Vec<Value> {
    let mut conditional = allow("*", "GetObject ListBucket", "box box/a?/${aws:username}/*");
    conditional["Condition"] = json!({
        "Bool": { "aws:SecureTransport": true },
        "NotIpAddress": { "aws:SourceIp": ["10.0.0.0/8", "2001:db8::/32"] },
        "Null": { "s3:x-amz-acl": true, "s3:x-amz-copy-source": false },
        "StringEqualsIgnoreCase": { "aws:username": "Ann" },
        "StringLikeIfExists": {
            "aws:Referer": "r*",
            "s3:ExistingObjectTag/e": "1",
            "s3:RequestObjectTag/r": "2",
            "s3:delimiter": "/",
            "s3:prefix": "p",
        },
    });
    let others = negated(negated(deny("admin", "*Object", "box/b"), "Principal"), "Resource");
    vec![conditional, allow("ann", "*", "*"), others]
}

fn commands() -> Vec<Op> {
    let rule = RoutingRule {
        prefix: Some("old/".to_owned()),
        on_error: Some(404),
        host: Some("example.com".to_owned()),
        scheme: Some(Scheme::Https),
        key: None,
        key_prefix: Some("new/".to_owned()),
        status: Some(302),
    };
    let websites = [
        Website::Elsewhere { host: "example.com".to_owned(), scheme: Some(Scheme::Http) },
        Website::Pages {
            index: "index.html".to_owned(),
            error: Some(name("404.html")),
            rules: vec![rule],
        },
    ];
    let blocks = [[true, false, false], [false, true, false], [false, false, true]];
    let blocks = blocks.map(|[block_public_acls, ignore_public_acls, block_public_policy]| {
        PublicAccessBlock {
            block_public_acls,
            ignore_public_acls,
            block_public_policy,
            restrict_public_buckets: false,
        }
    });
    let acls = [Acl::Private, Acl::PublicRead, Acl::PublicReadWrite, Acl::AuthenticatedRead];
    let mut settings = Vec::from(Ownership::ALL.map(|it| BucketSetting::Ownership(Some(it))));
    settings.extend(acls.map(BucketSetting::Acl));
    settings.extend(blocks.map(|it| BucketSetting::PublicAccessBlock(Some(it))));
    settings.extend(websites.map(|it| BucketSetting::Website(Some(Box::new(it)))));
    settings.push(BucketSetting::Encryption(Some(true)));
    let first = [
        Op::Setting(SettingOp::Encrypts { raft_id: 1 }),
        Op::Setting(SettingOp::RequireEncryption(true)),
        Op::Setting(SettingOp::AuthenticatedRead {
            name: key("a"),
            version: Some(VersionId::NULL),
        }),
        set(BucketSetting::Policy(None)),
        policy_op(&statements()),
    ];
    first.into_iter().chain(settings.into_iter().map(set)).collect()
}

fn command(actor: Actor, op: Op) -> Command {
    Command { request: RequestId([3; 16]), at: WallTime::from_unix_millis(300), actor, op }
}

fn full_context(value: &str) -> RequestContext {
    let mut context = client(Some("2001:db8::1"), true);
    for header in Header::S3.into_iter().chain([Header::Referer]) {
        context.set_header(header, Some(value));
    }
    context
}

fn entry(reading: Option<ClockReading>, client: RequestContext) -> Bytes {
    let command = command(Actor::anonymous(), Op::RemoveBucket { name: name("box") });
    let entry = StampedCommand { command, reading, client: Some(client) };
    let bytes = entry.encode().unwrap();
    assert_eq!(Command::decode(&bytes).as_ref(), Ok(&entry.command));
    assert_eq!(StampedCommand::decode(&bytes), Ok(entry));
    bytes
}

#[test]
fn encodings_are_unchanged() {
    let (mut cluster, mut lines) = (cluster_at(3), Vec::new());
    let mut put = cluster.new_put("a", 1);
    for header in [Attributes::STORAGE_CLASS, Attributes::REDIRECT, Attributes::SEALED_KEY] {
        put.object.attributes.headers.insert(header.to_owned(), "v".to_owned());
    }
    cluster.submit(put).unwrap();
    for op in commands() {
        cluster.apply(Actor::System, op).unwrap();
    }
    for op in commands().into_iter().chain([join([4; 32], 2, true)]) {
        lines
            .push(format!("command {}", hex::encode(command(Actor::System, op).encode().unwrap())));
    }
    let reading = Some(ClockReading { leader: 1, term: 2, millis: 300 });
    for (reading, client) in [
        (None, client(None, false)),
        (reading, client(Some("10.0.0.1"), false)),
        (reading, full_context("v")),
    ] {
        lines.push(format!("entry {}", hex::encode(entry(reading, client))));
    }
    for refusal in [
        SettingRefusal::ByPolicy {
            actor: "ann".to_owned(),
            action: Action::PutObject,
            bucket: name("box"),
            is_denied: true,
        },
        SettingRefusal::PublicAccessBlocked,
        SettingRefusal::AclsDisabled,
        SettingRefusal::AclInUse,
        SettingRefusal::UnknownPrincipal("ann".to_owned()),
        SettingRefusal::Published,
        SettingRefusal::EncryptionNotRequired,
        SettingRefusal::Unencrypted("a0".to_owned()),
        SettingRefusal::EncryptionInUse(name("box")),
        SettingRefusal::JoinUnencrypted,
        SettingRefusal::CustomerKey,
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::from(refusal).encode().unwrap())));
    }
    let encryption_rows = cluster.state.iter().filter(|(key, _)| key[0] == b'&');
    for (key, value) in cluster.s3_rows().into_iter().chain(encryption_rows) {
        lines.push(format!("row {}:{}", hex::encode(key), hex::encode(value)));
    }
    let checksum = Some(Checksum { algorithm: Algorithm::Crc32, digest: vec![9; 4] });
    let manifest = SealedManifest {
        parts: Manifest(vec![PartSummary { size: 300, checksum }]),
        nonces: vec![Nonce::of_part(OwnerId::from_bytes([5; 16]))],
    };
    lines.push(format!("manifest {}", hex::encode(manifest.encode().unwrap())));
    // A stored policy names each action by its position.
    lines.extend(
        Action::ALL.iter().enumerate().map(|(bit, it)| format!("action {bit} {}", it.name())),
    );
    assert_golden(&lines, include_str!("golden.txt"));
}

#[test]
fn the_longest_headers_fit_in_a_log_entry() {
    let bytes = entry(None, full_context(&"€".repeat(10_000)));
    for length in 0..bytes.len() {
        StampedCommand::decode(&bytes[..length]).unwrap_err();
    }
}
