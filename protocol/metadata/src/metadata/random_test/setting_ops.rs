//! Generates random commands for policies and the other settings of feature levels 3 and 4.

use serde_json::json;

use super::Generator;
use crate::metadata::https::{AcmePause, AcmeRecord, Authority, HttpsOp};
use crate::metadata::policy::{self, Acl, Ownership, PublicAccessBlock};
use crate::metadata::s3::Website;
use crate::metadata::testing::member;
use crate::metadata::{BucketName, BucketSetting, SettingOp};

impl Generator {
    pub(super) fn setting_op(&mut self) -> SettingOp {
        let name = self.object();
        let is_set = !self.one_in(3);
        let setting = match self.below(19) {
            0 => return SettingOp::AuthenticatedRead { name, version: None },
            1 => return SettingOp::RequireEncryption(is_set),
            2 => return SettingOp::Encrypts { raft_id: self.below(3) },
            3 => BucketSetting::Encryption(is_set.then_some(false)),
            4 => BucketSetting::Ownership(is_set.then(|| self.pick(&Ownership::ALL))),
            5 => BucketSetting::PublicAccessBlock(is_set.then(|| PublicAccessBlock {
                block_public_acls: self.one_in(3),
                ignore_public_acls: self.one_in(3),
                block_public_policy: self.one_in(3),
                restrict_public_buckets: self.one_in(3),
            })),
            6 => BucketSetting::Acl(match self.opens_buckets && is_set {
                true => Acl::PublicReadWrite,
                false => self.pick(&[Acl::Private, Acl::AuthenticatedRead]),
            }),
            7 => {
                let host = self.pick(&["example.com", "/"]).to_owned();
                BucketSetting::Website(
                    is_set.then(|| Box::new(Website::Elsewhere { host, scheme: None })),
                )
            }
            8..=10 => return self.cluster_option(is_set),
            11 => BucketSetting::IndexContents(is_set),
            16 | 17 => BucketSetting::ThinHistory(is_set),
            18 if is_set => BucketSetting::Private,
            18 => BucketSetting::Open,
            _ => BucketSetting::Policy(is_set.then(|| self.policy(&name.bucket))),
        };
        SettingOp::Bucket { name: name.bucket, setting }
    }

    fn cluster_option(&mut self, is_set: bool) -> SettingOp {
        let revision = self.pick(&[1, 1, 2]);
        let domain = self.pick(&["example.com", "example.net", "/"]).to_owned();
        let holder = member(self.below(3)).peer;
        match self.below(13) {
            0 => SettingOp::ClusterUrl(is_set.then(|| format!("https://{domain}"))),
            1 => SettingOp::DegradedWrites(is_set),
            2 => {
                let authority = Authority { revision, ..Authority::default() };
                SettingOp::Https(HttpsOp::SetAuthority(Box::new(authority)))
            }
            3 => SettingOp::MarkSingleCopies { holder },
            4 => SettingOp::ClearSingleCopies { holder, index: self.below(100) },
            5 => SettingOp::WaitForZones(is_set),
            10 => SettingOp::PartTime { peer: holder, is_part_time: is_set },
            11 => SettingOp::Presence { peer: holder, is_online: is_set },
            12 => SettingOp::ListPeople(is_set),
            6 => SettingOp::Https(HttpsOp::ReplaceAuthority {
                authority: Box::new(Authority { revision, ..Authority::default() }),
                cross_certificates: Vec::new(),
            }),
            7 => SettingOp::Https(HttpsOp::ForgetRetired { revision, domain }),
            8 => SettingOp::Https(HttpsOp::PauseAcme { domain, pause: AcmePause::default() }),
            _ => {
                let record = AcmeRecord { revision, domain, ..AcmeRecord::default() };
                SettingOp::Https(HttpsOp::SetAcme(Box::new(record)))
            }
        }
    }

    fn policy(&mut self, bucket: &BucketName) -> (policy::Policy, String) {
        let statement = json!({
            "Effect": if self.opens_buckets && self.one_in(2) { "Allow" } else { "Deny" },
            "Principal": { "AWS": self.pick(&["*", "ann", "bob", "eve"]) },
            "Action": self.pick(&["s3:*", "s3:GetObject", "s3:Put*", "s3:DeleteObjectVersion"]),
            "Resource": format!("arn:aws:s3:::{bucket}{}", self.pick(&["*", "/a*", "/c"])),
        });
        let document = json!({ "Statement": statement }).to_string();
        (policy::parse(&document, bucket).unwrap(), document)
    }
}
