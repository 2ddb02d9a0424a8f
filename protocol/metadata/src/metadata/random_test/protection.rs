//! Property test: no sequence of commands violates permissions, object locks or quotas.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use protocol_base::limits::{HISTORY_QUOTA_FACTOR, NEW_TRASH_MS};

use super::accounts::{GroupModel, check_change};
use super::side_tables::{multiparts, names, versions};
use super::{BUCKETS, Generator, USERS};
use crate::metadata::accounts::query::grants_on as group_grants;
use crate::metadata::feature;
use crate::metadata::policy::access_settings;
use crate::metadata::s3::{self, Origin, RetentionMode, S3Op, Version, VersionChange};
use crate::metadata::testing::{World, bucket, user};
use crate::metadata::thinning::BucketHistory;
use crate::metadata::{
    Access, AccessOp, Actor, BucketName, BucketSetting, FeatureLevel, Op, Principal, Role,
    SettingOp, UserName, friends, home, https, query, trash,
};

const STEPS: usize = 400;

/// The grants and restrictions that follow from the accepted commands.
#[derive(Default)]
struct Permissions {
    grants: BTreeMap<(BucketName, UserName), Access>,
    restricted: BTreeSet<UserName>,
    private: BTreeSet<BucketName>,
    groups: GroupModel,
}

impl Permissions {
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command changes permissions")]
    fn apply(&mut self, op: &Op) {
        self.groups.apply(op);
        match op.clone() {
            Op::Access(AccessOp::Grant(grant)) => {
                self.grants.insert((grant.bucket, grant.user), grant.access);
            }
            Op::Access(AccessOp::Revoke { bucket, user })
            | Op::SetBucket { name: bucket, owner: Some(user), .. } => {
                self.grants.remove(&(bucket, user));
            }
            Op::Access(
                AccessOp::CreateRestrictedUser { name }
                | AccessOp::SetRestricted { name, restricted: true },
            ) => _ = self.restricted.insert(name),
            Op::Access(AccessOp::SetRestricted { name, restricted: false }) => {
                self.restricted.remove(&name);
            }
            Op::RemoveUser { name } => {
                self.restricted.remove(&name);
                self.grants.retain(|(_, user), _| *user != name);
            }
            Op::Setting(SettingOp::Bucket { name, setting: BucketSetting::Private }) => {
                self.private.insert(name);
            }
            Op::Setting(SettingOp::Bucket { name, setting: BucketSetting::Open }) => {
                self.private.remove(&name);
            }
            Op::RemoveBucket { name } => {
                self.private.remove(&name);
                self.grants.retain(|(bucket, _), _| *bucket != name);
            }
            _ => {}
        }
    }

    /// Returns an actor's access as administrator, owner or grantee.
    fn granted(&self, world: &World, actor: &Actor, name: &BucketName) -> Option<Access> {
        let owner = query::bucket(&world.map, name).unwrap()?.owner;
        match actor.user() {
            Some(user) if !is_admin(world, actor) && owner != *user => {
                let own = self.grants.get(&(name.clone(), user.clone())).copied();
                own.max(self.groups.access(name, user))
            }
            Some(_) | None => Some(Access::Manage),
        }
    }

    /// Compares the model with the check that the front ends make before a read.
    fn check_reads(&self, world: &World) {
        for (user, name) in USERS.map(user).iter().flat_map(|it| BUCKETS.map(|b| (it, bucket(b)))) {
            let Some(principal) = Principal::named(&world.map, user).unwrap() else { continue };
            let is_open = exists(world, &name) && !self.private.contains(&name);
            let reads_all = is_open && !self.restricted.contains(user);
            let granted = self.granted(world, &Actor::User(user.clone()), &name);
            let actual = principal.bucket(&world.map, &name).unwrap().map(|(_, access)| access);
            assert_eq!(actual, granted.or(reads_all.then_some(Access::Read)), "{user} on {name}");
        }
    }
}

fn exists(world: &World, name: &BucketName) -> bool {
    query::bucket(&world.map, name).unwrap().is_some()
}

fn is_admin(world: &World, actor: &Actor) -> bool {
    let role = |name| query::user(&world.map, name).unwrap().map(|user| user.role);
    actor.user().is_none_or(|name| role(name) == Some(Role::Admin))
}

/// One accepted command.
struct Change<'a> {
    before: &'a World,
    after: &'a World,
    /// The permissions before the command.
    permissions: &'a Permissions,
    actor: &'a Actor,
    op: &'a Op,
}

impl Change<'_> {
    /// The creator of a bucket owns it.
    fn has(&self, name: &BucketName, needed: Access) -> bool {
        let world = if exists(self.before, name) { self.before } else { self.after };
        self.permissions.granted(world, self.actor, name) >= Some(needed)
    }

    fn changes<T: PartialEq>(&self, read: impl Fn(&World) -> T) -> bool {
        read(self.before) != read(self.after)
    }

    /// A publication that ends with its folder's last file does not count.
    fn changes_published_folders(&self, bucket: &BucketName) -> bool {
        let [old, new] =
            [self.before, self.after].map(|it| query::public_folders(&it.map, bucket).unwrap());
        let has_files = |world: &World, folder: &str| {
            names()
                .filter(|name| name.bucket == *bucket && name.key.as_str().starts_with(folder))
                .any(|name| world.versions(&name).first().is_some_and(|it| it.content.is_some()))
        };
        let is_vacated = |it: &str| has_files(self.before, it) && !has_files(self.after, it);
        new.iter().any(|folder| !old.contains(folder))
            || old.iter().any(|folder| !new.contains(folder) && !is_vacated(folder))
    }

    /// From level 8, a bucket starts with a trash period exactly if it is native.
    fn check_new_trash(&self) {
        let Self { before, after, op, .. } = self;
        let is_new = |name: &BucketName| !exists(before, name) && exists(after, name);
        let stores_period = query::level(&after.map).unwrap() >= FeatureLevel(8)
            && !matches!(op, Op::S3(S3Op::CreateBucket { .. }));
        for name in BUCKETS.map(bucket).into_iter().filter(is_new) {
            let period = trash::own_period(&after.map, &name).unwrap();
            assert_eq!(period, stores_period.then_some(NEW_TRASH_MS), "{op:?}");
        }
    }

    fn check_permissions(&self) {
        let Self { before, actor, op, .. } = self;
        for name in names().filter(|name| self.changes(|world| versions(world, name))) {
            assert!(self.has(&name.bucket, Access::Write), "{actor:?} changed {name:?}: {op:?}");
        }
        for name in BUCKETS.map(bucket) {
            let uploads = |world: &World| {
                multiparts(world)
                    .into_iter()
                    .filter(|(it, _)| it.bucket == name)
                    .collect::<Vec<_>>()
            };
            assert!(!self.changes(uploads) || self.has(&name, Access::Write), "{actor:?}: {op:?}");
            let settings = |World { map, .. }: &World| {
                let kept = query::bucket(map, &name).unwrap().map(|bucket| bucket.keep_versions);
                let s3 = (s3::query::config(map, &name), s3::query::lifecycle(map, &name));
                let access = (
                    query::grants_on(map, &name),
                    group_grants(map, &name),
                    query::is_bucket_public(map, &name),
                    home::is_private(map, &name),
                );
                let policy = (access_settings(map, &name), s3::query::website(map, &name));
                let period = trash::own_period(map, &name);
                (kept, period, s3, s3::query::bucket_tags(map, &name), access, policy)
            };
            let is_managed = self.changes(settings) || self.changes_published_folders(&name);
            assert!(!is_managed || self.has(&name, Access::Manage), "{actor:?}: {op:?}");
        }
        let users = |world: &World| {
            let principals = USERS.map(|name| Principal::named(&world.map, &user(name)).unwrap());
            principals.map(|it| it.map(|it| (it.user().role, it.is_restricted())))
        };
        if let Some(user) = actor.user().filter(|_| !is_admin(before, actor)) {
            check_change(before, self.after, user);
            let options = |World { map, .. }: &World| {
                let certificates = (https::authority(map), https::acme_records(map));
                let linked = (friends::query::friends(map), friends::query::audience(map));
                (query::cluster_url(map), query::allows_degraded_writes(map), certificates, linked)
            };
            assert!(!self.changes(options), "{actor:?}: {op:?}");
        }
        let is_expiry = matches!(op, Op::S3(S3Op::Expire { .. }));
        assert!(
            !(self.changes(users) || is_expiry) || is_admin(before, actor),
            "{actor:?}: {op:?}"
        );
        if let Op::S3(S3Op::Put(put)) = op
            && let Origin::Copy { name, .. } = &put.origin
        {
            assert!(self.has(&name.bucket, Access::Read), "{actor:?} copied {name:?}");
        }
    }

    fn check_locks(&self) {
        let Self { before, after, op, .. } = self;
        let asks_bypass = matches!(
            op,
            Op::S3(
                S3Op::Delete { bypass: true, .. }
                    | S3Op::SetVersion {
                        change: VersionChange::Retention { bypass: true, .. },
                        ..
                    }
            )
        );
        for name in names() {
            let is_manager = self.has(&name.bucket, Access::Manage);
            let remaining = versions(after, &name);
            for old in versions(before, &name) {
                let retention = old.attributes.retention.filter(|it| {
                    after.at < it.until
                        && !(asks_bypass && is_manager && it.mode == RetentionMode::Governance)
                });
                if retention.is_none() && !old.attributes.legal_hold {
                    continue;
                }
                let new = remaining.iter().find(|new| new.id() == old.id());
                let new = new.unwrap_or_else(|| panic!("{op:?} removed {old:?}"));
                assert_eq!(protected(after, new), protected(after, &old), "{op:?}");
                let holds = new.attributes.legal_hold;
                assert!(holds || !old.attributes.legal_hold || is_manager, "{op:?} lifted a hold");
                let is_kept = retention.is_none_or(|old| {
                    let new = new.attributes.retention;
                    new.is_some_and(|new| new.mode == old.mode && new.until >= old.until)
                });
                assert!(is_kept, "{op:?} weakened the retention of {old:?}");
            }
        }
    }

    fn check_quotas(&self) {
        for name in BUCKETS.map(bucket) {
            let found = query::bucket(&self.after.map, &name).unwrap();
            let history = |world: &World| BucketHistory::of(&world.map, &name).unwrap();
            let keys = || names().filter(|it| it.bucket == name);
            let thinning = history(self.after).thinning;
            if let Some(thinning) = &thinning {
                let current =
                    keys().filter_map(|it| Some(self.after.versions(&it).first()?.size()));
                assert_eq!(thinning.current_bytes, current.sum::<u64>(), "{:?}", self.op);
            }
            let mut seen = BTreeSet::new();
            let contents =
                keys().flat_map(|it| self.after.versions(&it)).filter_map(|it| it.content);
            let copies: u64 = contents.filter(|it| !seen.insert(it.root)).map(|it| it.size).sum();
            assert!(
                history(self.after).restored_bytes <= copies,
                "{:?} left content unpaid",
                self.op
            );
            let Some(limit) = found.and_then(|bucket| bucket.quota_bytes) else { continue };
            let limit = thinning.map_or(limit, |_| limit.saturating_mul(HISTORY_QUOTA_FACTOR));
            // Completing an upload turns parts into a version, so it is no growth for any actor.
            let is_completion = matches!(
                self.op,
                Op::S3(S3Op::Put(put)) if matches!(put.origin, Origin::Multipart(_))
            );
            let counts_parts =
                is_latest(self.after) && (self.actor.user().is_some() || is_completion);
            let [old, new] = [self.before, self.after].map(|world| {
                let stored = keys().flat_map(|it| world.versions(&it));
                let uploads = multiparts(world).into_iter();
                let uploads = uploads.filter(|(it, _)| counts_parts && it.bucket == name);
                stored.map(|it| it.size()).chain(uploads.map(|(_, it)| it.bytes)).sum::<u64>()
                    - history(world).restored_bytes
            });
            assert!(new <= old.max(limit), "{:?} took {name} to {new} of {limit} bytes", self.op);
        }
    }
}

fn is_latest(world: &World) -> bool {
    query::level(&world.map).unwrap() >= feature::DATA_SAFETY
}

/// Returns what a lock protects. Below level 3, tagging can still renumber a locked version.
fn protected(world: &World, version: &Version) -> impl PartialEq + std::fmt::Debug + use<> {
    let Version { object, attributes } = version.clone();
    let identity = (object.version, object.modified, object.owner, object.tags);
    (object.content, attributes.metadata, is_latest(world).then_some(identity))
}

/// Checks a random history. Returns each command of an ordinary user, and whether it was accepted.
fn run(seed: u64, level: FeatureLevel) -> Vec<(Op, bool)> {
    let (mut world, mut generator) = Generator::start_at(seed, level);
    generator.opens_buckets = false;
    let mut permissions = Permissions::default();
    if level >= FeatureLevel::PRIVATE_DEFAULTS {
        permissions.private.insert(bucket("pics"));
    }
    let mut sent = Vec::new();
    for _ in 0..STEPS {
        let before = world.clone();
        let (actor, op, result) = generator.step(&mut world);
        if result.is_ok() {
            let before = &before;
            let after = &world;
            let change =
                Change { before, after, permissions: &permissions, actor: &actor, op: &op };
            change.check_permissions();
            change.check_locks();
            change.check_quotas();
            change.check_new_trash();
            if query::level(&world.map).unwrap() >= FeatureLevel::PRIVATE_DEFAULTS {
                let is_new = |name: &BucketName| !exists(before, name) && exists(after, name);
                permissions.private.extend(BUCKETS.map(bucket).into_iter().filter(is_new));
            }
            permissions.apply(&op);
            permissions.check_reads(&world);
        }
        if !is_admin(&before, &actor) {
            sent.push((op, result.is_ok()));
        }
    }
    sent
}

proptest! {
    // A smaller seed is no simpler a history.
    #![proptest_config(ProptestConfig { max_shrink_iters: 0, ..ProptestConfig::with_cases(64) })]

    #[test]
    #[ignore = "long"]
    fn permissions_locks_and_quotas_hold(seed: u64, is_upgraded: bool) {
        run(seed, if is_upgraded { FeatureLevel::LATEST } else { feature::ACCESS_CONTROL });
    }
}

#[test]
#[ignore = "long"]
fn ordinary_users_succeed_and_fail_with_every_kind_of_command() {
    let mut outcomes = BTreeSet::new();
    for (op, is_accepted) in (0..80).flat_map(|seed| run(seed, FeatureLevel::LATEST)) {
        let text = format!("{op:?}");
        let kind: Vec<&str> = text.split(['(', ' ']).take(2).collect();
        outcomes.insert((kind.join("::"), is_accepted));
    }
    let s3 = "CreateBucket ConfigureBucket Put NativePut Delete SetVersion SetMetadata \
              CreateMultipart PutPart AbortMultipart";
    let access = "Grant Revoke CreateExpiringToken SetBucketPublic";
    for (family, kinds) in [("S3", s3), ("Access", access), ("Setting", "Bucket")] {
        for kind in kinds.split(' ') {
            for is_accepted in [true, false] {
                let outcome = (format!("{family}::{kind}"), is_accepted);
                assert!(outcomes.contains(&outcome), "{outcome:?} never happened");
            }
        }
    }
}
