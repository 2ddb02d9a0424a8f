//! The audit log: the most recent administrative commands that were applied.
//!
//! An entry stores the command, not a description. Rewording a description therefore cannot make
//! the replicas of different builds diverge.

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::access::{AccessOp, Grant};
use super::actor::Actor;
use super::class::ClassOp;
use super::command::Op;
use super::folders::FolderOp;
use super::https::HttpsOp;
use super::quota::QuotaOp;
use super::s3::S3Op;
use super::setting::SettingOp;
use super::value::{Change, Role};

/// One applied administrative command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// Its log index, which is also the id of a token or ticket that it created.
    pub index: u64,
    /// The leader's clock when it was proposed.
    pub at: WallTime,
    /// Who sent it.
    pub actor: Actor,
    /// The command.
    pub op: Op,
}

impl AuditEntry {
    /// Returns a stable name for the kind of action, and a description without secrets or hashes.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands are not recorded")]
    pub fn describe(&self) -> (&'static str, String) {
        let id = self.index;
        match &self.op {
            Op::SetCluster { name, replicas, grace_ms } => {
                let changes = changes([
                    ("name", name.as_ref().map(ToString::to_string)),
                    ("replicas", replicas.map(|count| count.get().to_string())),
                    ("grace", grace_ms.map(duration)),
                ]);
                ("cluster.set", format!("change the cluster: {changes}"))
            }
            Op::CreateUser { name, role: Role::Admin } => {
                ("user.create", format!("create administrator {name}"))
            }
            Op::CreateUser { name, role: Role::User } => {
                ("user.create", format!("create unrestricted user {name}"))
            }
            Op::RemoveUser { name } => ("user.remove", format!("remove user {name}")),
            Op::CreateToken { user, .. } => {
                ("token.create", format!("create token {id} for {user}"))
            }
            Op::CreateS3Key(key) => {
                let access_key = key.credentials.access_key;
                let user = &key.user;
                let lifetime = key.ttl_ms.map(|ms| format!(", valid for {}", duration(ms)));
                let lifetime = lifetime.unwrap_or_default();
                (
                    "token.create",
                    format!("create S3 key {access_key} (token {id}) for {user}{lifetime}"),
                )
            }
            Op::RevokeToken { id } => ("token.revoke", format!("revoke token {id}")),
            Op::CreateBucket { name } => ("bucket.create", format!("create bucket {name}")),
            Op::RemoveBucket { name } => ("bucket.remove", format!("remove bucket {name}")),
            Op::SetBucket { name, owner, keep_versions, quota_bytes, quota_objects } => {
                let changes = changes([
                    ("owner", owner.as_ref().map(ToString::to_string)),
                    ("versions kept", limit(*keep_versions)),
                    ("byte quota", limit(*quota_bytes)),
                    ("object quota", limit(*quota_objects)),
                ]);
                ("bucket.set", format!("change bucket {name}: {changes}"))
            }
            Op::Invite { .. } => ("ticket.create", format!("create join ticket {id}")),
            Op::RevokeTicket { id } => ("ticket.revoke", format!("revoke join ticket {id}")),
            Op::Join { member, .. } => {
                let name = &member.name;
                let raft_id = member.raft_id;
                let peer = member.peer;
                ("peer.join", format!("add peer {name} ({peer}) as member {raft_id:x}"))
            }
            Op::SetMember { raft_id, name, zone, capacity_bytes } => {
                let changes = changes([
                    ("name", name.as_ref().map(ToString::to_string)),
                    ("zone", zone.as_ref().map(|zone| format!("{:?}", zone.name()))),
                    ("capacity", capacity_bytes.map(|bytes| format!("{bytes} bytes"))),
                ]);
                ("peer.set", format!("change member {raft_id:x}: {changes}"))
            }
            Op::Drain { raft_id } => ("peer.drain", format!("drain member {raft_id:x}")),
            Op::Undrain { raft_id } => {
                ("peer.undrain", format!("stop draining member {raft_id:x}"))
            }
            Op::RemoveMember { raft_id } => ("peer.remove", format!("remove member {raft_id:x}")),
            Op::S3(S3Op::ConfigureBucket { name, change }) => {
                ("bucket.set", format!("change bucket {name}: {}", change.describe()))
            }
            Op::Control(op) => ("cluster.control", op.describe()),
            Op::Access(op) => describe_access(op, id),
            Op::Quota(QuotaOp::Set { user, bytes, buckets }) => {
                let changes =
                    changes([("byte quota", limit(*bytes)), ("bucket quota", limit(*buckets))]);
                ("user.quota", format!("change user {user}: {changes}"))
            }
            Op::Class(ClassOp::Set { bucket, class }) => {
                ("bucket.set", format!("change bucket {bucket}: class {class}"))
            }
            Op::Setting(SettingOp::Bucket { name, setting }) => {
                ("bucket.set", format!("change bucket {name}: {}", setting.describe()))
            }
            Op::Setting(SettingOp::RequireEncryption(required)) => {
                ("cluster.set", format!("change the cluster: require encryption {required}"))
            }
            Op::Setting(SettingOp::ClusterUrl(url)) => {
                let url = url.as_deref().unwrap_or("none");
                ("cluster.set", format!("change the cluster: URL {url}"))
            }
            Op::Setting(SettingOp::WaitForZones(waits)) => {
                ("cluster.set", format!("change the cluster: wait for zones {waits}"))
            }
            Op::Setting(SettingOp::ListPeople(is_on)) => {
                ("cluster.set", format!("change the cluster: list people {is_on}"))
            }
            Op::Setting(SettingOp::HoldDeliveries(is_on)) => {
                ("cluster.set", format!("change the cluster: hold deliveries {is_on}"))
            }
            Op::Setting(SettingOp::PartTime { peer, is_part_time }) => {
                ("peer.set", format!("change peer {peer}: part-time {is_part_time}"))
            }
            Op::Setting(SettingOp::DegradedWrites(allowed)) => {
                ("cluster.set", format!("change the cluster: degraded writes {allowed}"))
            }
            Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(authority))) => {
                ("cluster.ca", format!("create root certificate {}", authority.revision))
            }
            Op::Setting(SettingOp::Audience(audience)) => {
                ("cluster.set", format!("change the cluster: audience {audience}"))
            }
            Op::Setting(SettingOp::PublishFolder { bucket, prefix, public: true }) => {
                ("folder.publish", format!("publish folder {bucket}/{prefix}"))
            }
            Op::Setting(SettingOp::PublishFolder { bucket, prefix, public: false }) => {
                ("folder.unpublish", format!("withdraw folder {bucket}/{prefix}"))
            }
            Op::Setting(SettingOp::Friend(op)) => op.describe(id),
            Op::Setting(SettingOp::Alert(op)) => op.describe(id),
            Op::Setting(SettingOp::Follow(op)) => op.describe(),
            Op::Login(op) => op.describe(id),
            Op::Group(op) => op.describe(),
            Op::Share(op) => op.describe(id),
            Op::Notification(op) => op.describe(),
            Op::Folder(FolderOp::Begin { request, files }) => {
                let bucket = &request.folder.bucket;
                ("trash.empty", format!("empty the trash of bucket {bucket}: files {files}"))
            }
            _ => ("other", "unknown action".to_owned()),
        }
    }
}

fn describe_access(op: &AccessOp, id: u64) -> (&'static str, String) {
    match op {
        AccessOp::CreateRestrictedUser { name } => {
            ("user.create", format!("create restricted user {name}"))
        }
        AccessOp::SetRestricted { name, restricted } => {
            let kind = if *restricted { "restricted" } else { "unrestricted" };
            ("user.set", format!("make user {name} {kind}"))
        }
        AccessOp::Grant(Grant { bucket, user, access }) => {
            ("grant.set", format!("grant {user} {access} access to bucket {bucket}"))
        }
        AccessOp::Revoke { bucket, user } => {
            ("grant.revoke", format!("revoke the access of {user} to bucket {bucket}"))
        }
        AccessOp::SetBucketPublic { bucket, public: true } => {
            ("bucket.publish", format!("make bucket {bucket} public"))
        }
        AccessOp::SetBucketPublic { bucket, public: false } => {
            ("bucket.unpublish", format!("make bucket {bucket} private"))
        }
        AccessOp::CreateExpiringToken { user, ttl_ms, .. } => {
            let lifetime = duration(*ttl_ms);
            ("token.create", format!("create token {id} for {user}, valid for {lifetime}"))
        }
    }
}

fn changes<const N: usize>(fields: [(&str, Option<String>); N]) -> String {
    let set = fields.into_iter().filter_map(|(name, value)| Some(format!("{name} {}", value?)));
    let set: Vec<String> = set.collect();
    if set.is_empty() { "nothing".to_owned() } else { set.join(", ") }
}

fn limit(change: Change<impl ToString>) -> Option<String> {
    change.map(|limit| limit.map_or("unlimited".to_owned(), |limit| limit.to_string()))
}

fn duration(ms: u64) -> String {
    protocol_base::duration::format(std::time::Duration::from_millis(ms))
}
