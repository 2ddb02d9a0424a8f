//! Tests of shares with users and groups, and of homes. `bob` shares with the restricted user `ann`.

mod desktop_trash;
mod following;
mod golden;
mod handover;
mod history;
mod home_names;
mod homes;
mod late_edits;
mod lifetime;
mod operations;
mod privacy;
mod renamed_folders;
mod restores;
mod rights;

use protocol_metadata::metadata::accounts::GroupOp;
use protocol_metadata::metadata::path_grant::{PathGrantOp, Recipient, query};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::{self, Access, Op};

use super::Drive;
use crate::cluster::{LATEST, name};

fn bucket_with(steps: &str) -> Drive {
    bucket_at(LATEST, steps)
}

/// Returns a native bucket after `steps`. Its requests do not come from a drive.
fn bucket_at(level: u32, steps: &str) -> Drive {
    let mut drive = Drive::at_level(level, Versioning::Native);
    drive.cluster.client = None;
    drive.script(steps);
    drive
}

/// `team` is a group, and any other recipient is a user.
fn give(key: &str, to: &str, access: Access) -> Op {
    let recipient =
        if to == "team" { Recipient::Group(name(to)) } else { Recipient::User(name(to)) };
    PathGrantOp::Set { bucket: name("box"), key: name(key), recipient, access }.into()
}

fn withdraw(id: u64) -> Op {
    PathGrantOp::Revoke { id }.into()
}

fn moved(from: &str, to: &str) -> Op {
    PathGrantOp::Follow { bucket: name("box"), from: name(from), to: Some(to.to_owned()) }.into()
}

impl Drive {
    fn create_team(&mut self) {
        self.cluster.admin(Op::Group(GroupOp::Create { group: name("team") }));
        self.cluster
            .admin(Op::Group(GroupOp::AddMember { group: name("team"), user: name("ann") }));
    }

    fn recipient(&self) -> Rights {
        self.cluster.principal("ann").rights(&self.cluster.state, &name("box")).unwrap().unwrap()
    }

    fn allows(&self, action: Action, key: &str) -> bool {
        self.recipient().allows(&Operation::on_object(action, key))
    }

    /// Returns the keys that are open to `ann`, separated by spaces.
    fn shared(&self) -> String {
        self.recipient().shared_paths().join(" ")
    }

    /// Returns the names of `ann`'s shares, and checks that each name finds its share.
    fn names(&self) -> Vec<String> {
        let state = &self.cluster.state;
        let ann = self.cluster.principal("ann");
        let all = query::received(state, &ann).unwrap();
        for share in &all {
            assert_eq!(
                query::received_named(state, &ann, &share.name).unwrap().as_ref(),
                Some(share)
            );
        }
        all.into_iter().map(|share| share.name).collect()
    }

    /// Counts the rows of the grant table, apart from the audiences of versions that still exist.
    fn grant_rows(&self) -> usize {
        let state = &self.cluster.state;
        let is_live_audience = |row: &[u8]| {
            let Some(rest) = row.strip_prefix(b"=\x0cbox\0") else { return false };
            let (key, version) = rest.split_last_chunk().unwrap();
            let key = name(str::from_utf8(key).unwrap().trim_end_matches('\0'));
            let version = u64::from_be_bytes(*version);
            metadata::query::version(state, &name("box"), &key, version).unwrap().is_some()
        };
        state.keys().filter(|row| row[0] == b'=' && !is_live_audience(row)).count()
    }
}
