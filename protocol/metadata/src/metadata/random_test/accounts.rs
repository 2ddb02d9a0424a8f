//! Random commands on passwords, invitations, sessions and groups, a model of group grants, and the
//! invariants of their table.

use std::collections::{BTreeMap, BTreeSet};

use super::{BUCKETS, Generator, USERS};
use crate::metadata::accounts::credential::{self, NewCredential, Scope, Secret};
use crate::metadata::accounts::keys::Section;
use crate::metadata::accounts::maker::{self, Issued};
use crate::metadata::accounts::{
    self, AccountOp, GroupGrant, GroupName, GroupOp, LoginOp, PasswordHash,
};
use crate::metadata::testing::{World, bucket, user};
use crate::metadata::{Access, Actor, BucketName, Label, Op, UserName, query, table};

const GROUPS: [&str; 2] = ["team", "ann"];

impl Generator {
    pub(super) fn account_op(&mut self, world: &World) -> Op {
        if self.one_in(2) { Op::Group(self.group_op()) } else { Op::Login(self.login_op(world)) }
    }

    fn group_op(&mut self) -> GroupOp {
        let group: GroupName = self.pick(&GROUPS).parse().unwrap();
        let bucket = self.object().bucket;
        let user = self.user_name();
        match self.below(14) {
            0..=2 => GroupOp::Create { group },
            3 => GroupOp::Remove { group },
            4..=7 => GroupOp::AddMember { group, user },
            8 => GroupOp::RemoveMember { group, user },
            9..=12 => {
                let access =
                    self.pick(&[Access::Read, Access::Write, Access::Write, Access::Manage]);
                GroupOp::Grant(GroupGrant { bucket, group, access })
            }
            _ => GroupOp::Revoke { bucket, group },
        }
    }

    fn login_op(&mut self, world: &World) -> LoginOp {
        let user = self.user_name();
        let hash = PasswordHash::default();
        let ttl_ms = self.below(20_000);
        let secret_hash = [self.pick(&[1, 2, 3, 4, 5, 6]); 32];
        match self.below(19) {
            0 | 1 => {
                let current = accounts::query::password(&world.map, &user).unwrap();
                let verified = current.map(|password| password.id).filter(|_| self.one_in(2));
                LoginOp::SetPassword { user, hash, verified }
            }
            2 => LoginOp::RemovePassword { user },
            3 | 4 => LoginOp::Invite { user, secret_hash, ttl_ms },
            5 => LoginOp::RevokeInvitation { user },
            6 => {
                let open = accounts::query::invitation_of(&world.map, &user).unwrap();
                let secret_hash = open.map_or(secret_hash, |invitation| invitation.secret_hash);
                LoginOp::AcceptInvitation { user, secret_hash, hash }
            }
            7..=11 => LoginOp::OpenSession { secret_hash, ttl_ms, client: Label::default() },
            12 => {
                let mut all = accounts::query::sessions(&world.map, None, None, 10).unwrap();
                LoginOp::CloseSession { id: all.pop().map_or(1, |session| session.id) }
            }
            13 => LoginOp::Oidc(self.provider_op(world)),
            15..=18 => LoginOp::Account(match self.below(9) {
                8 => {
                    let token = query::tokens(&world.map, Some(&user), None, 1).unwrap().pop();
                    let peer = query::all_members(&world.map).unwrap().pop().unwrap().peer;
                    AccountOp::BindTokenFile { token: token.map_or(0, |token| token.id), peer }
                }
                0 => AccountOp::Disable { user },
                1..=4 => AccountOp::Enable { user },
                5 => AccountOp::SetDisplayName { user, name: Label::new("A name").unwrap() },
                7 if self.below(4) == 0 => AccountOp::LogOut,
                7 => {
                    let secret =
                        self.pick(&[Secret::Login, Secret::Token, Secret::Device])(secret_hash);
                    let scope = self.pick(&[None, None, Some(Scope::OwnFiles)]);
                    let label = Label::default();
                    AccountOp::Issue(Box::new(NewCredential {
                        user,
                        secret,
                        label,
                        ttl_ms: None,
                        scope,
                    }))
                }
                _ => {
                    let label = Label::default();
                    AccountOp::CreateDevicePassword { user, hash: secret_hash, label, ttl_ms: None }
                }
            }),
            _ => LoginOp::CloseSessions { user },
        }
    }

    /// Replaces the sender of a sign-in or an account command with a token, password or session.
    pub(super) fn signing_in(&mut self, world: &World, op: &Op, actor: Actor) -> Actor {
        if !matches!(op, Op::Login(LoginOp::OpenSession { .. } | LoginOp::Account(_))) {
            return actor;
        }
        let map = &world.map;
        let user = self.user_name();
        let tokens = query::tokens(map, Some(&user), None, 10).unwrap();
        let sessions = accounts::query::sessions(map, Some(&user), None, 1).unwrap();
        let mut ids: Vec<u64> = tokens.iter().map(|token| token.id).collect();
        ids.extend(sessions.iter().map(|session| session.id));
        ids.extend(accounts::query::password(map, &user).unwrap().map(|password| password.id));
        if ids.is_empty() { actor } else { Actor::Bearer { user, token: self.pick(&ids) } }
    }
}

/// The memberships and group grants that follow from the accepted commands.
#[derive(Default)]
pub(super) struct GroupModel {
    members: BTreeSet<(GroupName, UserName)>,
    grants: BTreeMap<(GroupName, BucketName), Access>,
}

impl GroupModel {
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command changes groups")]
    pub(super) fn apply(&mut self, op: &Op) {
        match op.clone() {
            Op::Group(GroupOp::Remove { group }) => {
                self.members.retain(|(other, _)| *other != group);
                self.grants.retain(|(other, _), _| *other != group);
            }
            Op::Group(GroupOp::AddMember { group, user }) => {
                self.members.insert((group, user));
            }
            Op::Group(GroupOp::RemoveMember { group, user }) => {
                self.members.remove(&(group, user));
            }
            Op::Group(GroupOp::Grant(grant)) => {
                self.grants.insert((grant.group, grant.bucket), grant.access);
            }
            Op::Group(GroupOp::Revoke { bucket, group }) => {
                self.grants.remove(&(group, bucket));
            }
            Op::RemoveUser { name } => self.members.retain(|(_, user)| *user != name),
            Op::RemoveBucket { name } => self.grants.retain(|(_, bucket), _| *bucket != name),
            _ => {}
        }
    }

    pub(super) fn access(&self, bucket: &BucketName, user: &UserName) -> Option<Access> {
        let groups = self.members.iter().filter(|(_, member)| member == user);
        let grants =
            groups.filter_map(|(group, _)| self.grants.get(&(group.clone(), bucket.clone())));
        grants.max().copied()
    }
}

/// Checks that only administrators change groups, and that nobody else changes how another user
/// signs in.
pub(super) fn check_change(before: &World, after: &World, user: &UserName) {
    let protected = |World { map, .. }: &World| {
        let others = USERS.into_iter().filter(|name| *name != user.as_str()).map(|name| {
            let name = UserName::new(name).unwrap();
            let mut sessions = accounts::query::sessions(map, Some(&name), None, 100).unwrap();
            // Any sign-in purges the sessions that have expired.
            sessions.retain(|session| after.at < session.expires);
            let invitation = accounts::query::invitation_of(map, &name).unwrap();
            let profile = accounts::query::profile(map, &name).unwrap();
            (accounts::query::password(map, &name).unwrap(), invitation, sessions, profile)
        });
        (accounts::query::groups(map).unwrap(), others.collect::<Vec<_>>())
    };
    assert_eq!(protected(before), protected(after), "{user} is not an administrator");
}

/// Checks that the indexes agree, and that no row outlives what it belongs to.
pub(super) fn check(world: &World) {
    let map = &world.map;
    let rows =
        |section: Section| table::rows(map, &section.prefix().end(), None, 1000).unwrap().len();
    let users: Vec<UserName> =
        query::users(map, None, 10).unwrap().into_iter().map(|it| it.name).collect();
    let count = |has: &dyn Fn(&UserName) -> bool| users.iter().filter(|user| has(user)).count();

    let passwords = count(&|user| accounts::query::password(map, user).unwrap().is_some());
    let marks = count(&|user| accounts::query::signed_out(map, user).unwrap() > 0);
    let invitations = count(&|user| {
        let Some(open) = accounts::query::invitation_of(map, user).unwrap() else { return false };
        accounts::query::invitation(map, &open.secret_hash).unwrap() == Some(open)
    });
    assert_eq!([rows(Section::Password), rows(Section::SignedOut)], [passwords, marks]);
    assert_eq!([Section::Invitation, Section::InvitationSecret].map(rows), [invitations; 2]);

    let profiles = count(&|user| map.contains_key(&Section::Profile.of(user.as_str())[..]));
    assert!(rows(Section::Profile) == profiles && rows(Section::InvitationMaker) <= invitations);
    let (mut devices, mut issued, mut logins, mut scopes) = (0, 0, 0, 0);
    for token in query::tokens(map, None, None, 1000).unwrap() {
        devices += usize::from(credential::is_device_password(map, token.id).unwrap());
        logins += usize::from(credential::is_login(map, token.id).unwrap());
        scopes += usize::from(credential::scope(map, token.id).unwrap().is_some());
        let maker = maker::of(map, Issued::Id(token.id)).unwrap();
        issued += usize::from(maker.is_some_and(|maker| maker.user != token.user));
    }
    let roots = devices + rows(Section::PasswordRoot);
    assert_eq!([Section::Dependents, Section::IssuedToken].map(rows), [roots, issued]);
    assert_eq!([Section::Login, Section::Scope].map(rows), [logins, scopes]);

    let mut sessions = 0;
    for name in USERS.map(user) {
        for session in accounts::query::sessions(map, Some(&name), None, 100).unwrap() {
            let password = accounts::query::password(map, &name).unwrap().map(|it| it.id);
            assert!(password.is_none_or(|id| id < session.id), "{session:?} outlived a change");
            let origin =
                Actor::Bearer { user: name.clone(), token: session.token.or(password).unwrap() };
            let is_active = accounts::query::profile(map, &name).unwrap().is_active();
            let is_valid = query::is_valid(map, &origin).unwrap();
            assert_eq!(is_valid, is_active, "{session:?} outlived its credential");
            let found = accounts::query::session_with_secret(map, &session.secret_hash).unwrap();
            assert_eq!(found, Some(session));
            sessions += 1;
        }
    }
    let indexes =
        [Section::Session, Section::SessionSecret, Section::UserSession, Section::SessionExpiry];
    assert_eq!(indexes.map(rows), [sessions; 4]);

    let mut members = BTreeSet::new();
    let mut grants = BTreeSet::new();
    for group in accounts::query::groups(map).unwrap() {
        let names = accounts::query::members(map, &group.name).unwrap();
        assert_eq!(group.members, names.len() as u64);
        members.extend(names.into_iter().map(|user| (user, group.name.clone())));
        let held = accounts::query::grants_of(map, &group.name).unwrap();
        grants.extend(held.into_iter().map(|grant| (grant.bucket, grant.group, grant.access)));
    }
    assert_eq!([rows(Section::Member), rows(Section::GroupGrant)], [members.len(), grants.len()]);
    for name in USERS.map(user) {
        for group in accounts::query::groups_of(map, &name).unwrap() {
            assert!(users.contains(&name) && members.remove(&(name.clone(), group)), "{name}");
        }
    }
    for name in BUCKETS.map(bucket) {
        for (group, access) in accounts::query::grants_on(map, &name).unwrap() {
            assert!(query::bucket(map, &name).unwrap().is_some() && access != Access::Manage);
            assert!(grants.remove(&(name.clone(), group, access)), "{name}");
        }
    }
    assert!(members.is_empty() && grants.is_empty(), "{members:?} {grants:?}");
}
