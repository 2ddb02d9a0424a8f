//! Checks of bucket policies, networks and sealed part lists.

use protocol_api::s3::customer_key::{Nonce, SealedManifest};
use protocol_base::{OwnerId, WallTime};
use protocol_metadata::metadata::policy::{self, Network};
use protocol_metadata::metadata::s3::{Manifest, PartSummary};
use protocol_metadata::metadata::{
    Actor, BucketName, BucketSetting, Command, Op, RequestId, SettingOp,
};

pub fn policies() -> Vec<Vec<u8>> {
    let read = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}}"#;
    let home = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny",
        "NotPrincipal":{"AWS":["arn:aws:iam:::user/ann"]},"NotAction":["s3:Get*"],
        "Resource":"arn:aws:s3:::box/${aws:username}/?*","Condition":{
        "NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"},"Bool":{"aws:SecureTransport":false},
        "StringLikeIfExists":{"s3:ExistingObjectTag/k":"v*"}}}]}"#;
    vec![read.into(), home.into()]
}

pub fn networks() -> Vec<Vec<u8>> {
    vec!["10.1.2.0/24".into(), "2001:db8::1".into()]
}

pub fn sealed_manifests() -> Vec<Vec<u8>> {
    let parts = Manifest(vec![PartSummary { size: 300, checksum: None }; 2]);
    let nonces = vec![Nonce::of_part(OwnerId::from_bytes([5; 16])); 2];
    vec![SealedManifest { parts, nonces }.encode().expect("it is small").into()]
}

/// Every policy fits in a command, and reaches the replicas unchanged.
pub fn check_policy(input: &[u8]) -> bool {
    let (document, name) =
        (String::from_utf8_lossy(input), BucketName::new("box").expect("it is valid"));
    let Ok(parsed) = policy::parse(&document, &name) else { return false };
    let setting = BucketSetting::Policy(Some((parsed, document.into_owned())));
    let op = Op::Setting(SettingOp::Bucket { name, setting });
    let command =
        Command { request: RequestId([0; 16]), at: WallTime::default(), actor: Actor::System, op };
    assert_eq!(Command::decode(&command.encode().expect("a policy fits")), Ok(command));
    true
}

/// A network contains the address that it was written with.
pub fn check_network(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(network) = text.parse::<Network>() else { return false };
    assert_eq!(network.to_string().parse(), Ok(network));
    let address = text.split('/').next().and_then(|address| address.parse().ok());
    assert!(address.is_some_and(|address| network.contains(address)));
    true
}

pub fn check_sealed_manifest(input: &[u8]) -> bool {
    let Ok(manifest) = SealedManifest::decode(input) else { return false };
    assert_eq!(manifest.nonces.len(), manifest.parts.0.len());
    let again = manifest.encode().expect("it was within the bound");
    assert_eq!(SealedManifest::decode(&again), Ok(manifest));
    true
}
