//! Tests of passwords, invitations, browser sessions and groups in the metadata state machine.

mod golden;
mod groups;
mod logins;
mod oidc;
mod sources;
mod states;
mod token_file;

use protocol_metadata::metadata::accounts::{GroupGrant, GroupOp, LoginOp, PasswordHash};
use protocol_metadata::metadata::{Access, Actor, Label, Op};

use crate::cluster::{Cluster, name};

const HASH: PasswordHash =
    PasswordHash { memory_kib: 300, passes: 2, salt: [5; 16], digest: [6; 32] };

fn bearer(user: &str, id: u64) -> Actor {
    Actor::Bearer { user: name(user), token: id }
}

pub(crate) fn set_password(user: &str, verified: Option<u64>) -> Op {
    Op::Login(LoginOp::SetPassword { user: name(user), hash: HASH, verified })
}

fn invite(user: &str, secret: u8) -> Op {
    Op::Login(LoginOp::Invite { user: name(user), secret_hash: [secret; 32], ttl_ms: 1000 })
}

fn accept(user: &str, secret: u8) -> Op {
    Op::Login(LoginOp::AcceptInvitation { user: name(user), secret_hash: [secret; 32], hash: HASH })
}

fn open(secret: u8, ttl_ms: u64) -> Op {
    Op::Login(LoginOp::OpenSession { secret_hash: [secret; 32], ttl_ms, client: Label::default() })
}

fn create_group(group: &str) -> Op {
    Op::Group(GroupOp::Create { group: name(group) })
}

fn add_member(group: &str, user: &str) -> Op {
    Op::Group(GroupOp::AddMember { group: name(group), user: name(user) })
}

fn grant_group(bucket: &str, group: &str, access: Access) -> Op {
    Op::Group(GroupOp::Grant(GroupGrant { bucket: name(bucket), group: name(group), access }))
}

fn row_count(cluster: &Cluster) -> usize {
    cluster.state.keys().filter(|key| key[0] == b'$').count()
}
