//! Tests of editors' saves and of links and shares that follow their files, in the state machine.

mod fixed_links;
mod golden;
mod grants;
mod lasting;
mod links;
mod save_times;
mod saves;

use std::sync::Arc;

use protocol_base::limits::HISTORY_MS_MIN;
use protocol_base::{Cid, WallTime};
use protocol_metadata::metadata::policy;
use protocol_metadata::metadata::s3::{BucketChange, S3Op, Versioning};
use protocol_metadata::metadata::share::{self, NewShare, Scope, ShareOp, ShareSecret};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    BucketSetting, Content, ContentType, Label, ObjectName, Op, Precondition, SettingOp, Tags,
    query,
};
use protocol_samples::ops;
use serde_json::json;

use crate::cluster::{Cluster, LATEST, name, object, root};

const MODES: [Versioning; 4] =
    [Versioning::Native, Versioning::Enabled, Versioning::Suspended, Versioning::Unversioned];

/// The bucket `box`, which `bob` owns and uses through a drive.
struct Drive {
    cluster: Cluster,
    user: &'static str,
}

impl Drive {
    fn new(mode: Versioning) -> Self {
        Self::at_level(LATEST, mode)
    }

    fn at_level(level: u32, mode: Versioning) -> Self {
        let mut drive = Self { cluster: Cluster::at_level(level), user: "bob" };
        drive.run(if mode == Versioning::Native {
            Op::CreateBucket { name: name("box") }
        } else {
            let location = Label::default();
            Op::S3(S3Op::CreateBucket {
                name: name("box"),
                object_lock: false,
                public_read: false,
                location,
            })
        });
        if mode == Versioning::Native && level >= 8 {
            // The tests wait for purges after the grace period.
            let op =
                SettingOp::Bucket { name: name("box"), setting: BucketSetting::KeepDeleted(None) };
            drive.cluster.run(drive.user, Op::Setting(op)).unwrap();
        }
        if mode.is_configured() {
            let change = BucketChange::Versioning { enabled: mode == Versioning::Enabled };
            drive.run(Op::S3(S3Op::ConfigureBucket { name: name("box"), change }));
        }
        drive.cluster.client.get_or_insert_default().mark_from_drive();
        drive
    }

    /// Applies a command a millisecond after the previous one, and returns its log index.
    #[track_caller]
    fn run(&mut self, op: Op) -> u64 {
        self.pass(1);
        self.cluster.run(self.user, op).unwrap();
        self.cluster.index
    }

    /// Runs steps such as `mv a a~; put a TEXT; rm a~`. A `put` without text writes an empty file.
    #[track_caller]
    fn script(&mut self, steps: &str) {
        for step in steps.split(';') {
            let words: Vec<&str> = step.split_whitespace().collect();
            let from = in_box(words[1]);
            let ObjectName { bucket, key } = from.clone();
            let text = words.get(2).copied().unwrap_or_default();
            let precondition = Precondition::default();
            self.run(match words[0] {
                "put" => {
                    let content = Content {
                        root: root(text),
                        size: text.len() as u64,
                        content_type: ContentType::default(),
                        upload: self.cluster.upload(),
                    };
                    let tags = Tags::default();
                    Op::Put {
                        bucket,
                        key,
                        content,
                        tags,
                        public: false,
                        precondition,
                        create_bucket: false,
                    }
                }
                "rm" => Op::Delete { bucket, key, precondition },
                "mv" => Op::Move {
                    from,
                    to: in_box(text),
                    from_precondition: precondition,
                    to_precondition: Precondition::default(),
                },
                other => panic!("unknown step {other}"),
            });
        }
    }

    fn pass(&mut self, millis: u64) {
        self.cluster.now = self.cluster.now.after_millis(millis);
        self.cluster.reading.as_mut().unwrap().millis += millis;
    }

    fn purge_after(&mut self, millis: u64) {
        self.pass(millis);
        let far = WallTime::from_unix_millis(1 << 50);
        let entries = query::due(&self.cluster.state, far, 100).unwrap();
        self.cluster.admin(Op::Purge { entries });
    }

    /// Returns a key's contents, newest first. A delete marker is `None`.
    fn history(&self, key: &str) -> Vec<Option<Cid>> {
        let all =
            query::versions(&self.cluster.state, &name("box"), &name(key), None, 100).unwrap();
        all.into_iter().map(|version| version.content.map(|it| it.root)).collect()
    }

    fn keep_versions(&mut self, keep: Option<u32>) {
        self.run(ops::keep_versions(name("box"), keep));
    }

    fn deny(&mut self, user: &str, action: &str, keys: &str) {
        let statement = json!({
            "Effect": "Deny", "Principal": { "AWS": format!("arn:aws:iam:::user/{user}") },
            "Action": action, "Resource": format!("arn:aws:s3:::box/{keys}"),
        });
        let document = json!({ "Statement": statement }).to_string();
        let policy = policy::parse(&document, &name("box")).unwrap();
        let setting = BucketSetting::Policy(Some((policy, document)));
        self.cluster.admin(Op::Setting(SettingOp::Bucket { name: name("box"), setting }));
    }

    fn share(&mut self, scope: Scope) -> u64 {
        self.run(self.link_op(scope, false))
    }

    fn link_op(&self, scope: Scope, is_fixed: bool) -> Op {
        let new = NewShare {
            secret: ShareSecret(u128::from(self.cluster.index).to_be_bytes()),
            bucket: name("box"),
            scope,
            label: Label::default(),
            ttl_ms: None,
            password: None,
        };
        Op::Share(ShareOp::create(new, is_fixed))
    }

    fn share_file(&mut self, key: &str) -> u64 {
        self.share(Scope::File(name(key)))
    }

    /// Returns the key or prefix that a link leads to, or else why it is inactive.
    fn destination(&self, id: u64) -> String {
        let link = share::query::share(&self.cluster.state, id).unwrap().unwrap();
        match link.rights(&self.cluster.state, &Arc::default(), self.cluster.now).unwrap() {
            Ok(_) => link.scope.key().to_owned(),
            Err(inactive) => inactive.name().to_owned(),
        }
    }

    /// Counts the rows of the file table that outlast the records of moves, apart from those that
    /// date a bucket.
    fn side_rows(&self) -> usize {
        let mut later = Self { cluster: self.cluster.clone(), ..*self };
        later.pass(HISTORY_MS_MIN + 1);
        later.cluster.admin(Op::Trash(TrashOp::ExpireHistory));
        later.cluster.state.keys().filter(|key| key[0] == b'*' && key[1] != 6).count()
    }
}

fn in_box(key: &str) -> ObjectName {
    object(&format!("box/{key}"))
}

/// Returns the history with these texts. `-` stands for a delete marker.
fn contents(texts: &[&str]) -> Vec<Option<Cid>> {
    texts.iter().map(|text| (*text != "-").then(|| root(text))).collect()
}

fn follow(id: u64, from: &str, to: Option<&str>) -> Op {
    Op::Share(ShareOp::Follow { id, from: from.to_owned(), to: to.map(str::to_owned) })
}
