//! Helpers that build S3 commands for the bucket `box`, which `bob` owns.

use protocol_base::OwnerId;
use protocol_metadata::metadata::s3::{
    Attributes, BucketChange, Condition, NewObject, Origin, PageQuery, PutObject, S3Op, S3Outcome,
    Version, VersionChange, VersionId, query as s3_query,
};
use protocol_metadata::metadata::{Actor, Label, ObjectName, Op, Outcome, UploadState, query};

use crate::cluster::{Applied, Cluster, name, object, root};

pub(crate) const HOUR_MS: u64 = 3_600_000;
pub(crate) const DAY_MS: u64 = 86_400_000;

pub(crate) fn key(key: &str) -> ObjectName {
    object(&format!("box/{key}"))
}

pub(crate) fn create(object_lock: bool) -> S3Op {
    S3Op::CreateBucket {
        name: name("box"),
        object_lock,
        public_read: false,
        location: Label::default(),
    }
}

pub(crate) fn configure(change: BucketChange) -> S3Op {
    S3Op::ConfigureBucket { name: name("box"), change }
}

pub(crate) fn delete(target: &str, version: Option<VersionId>, bypass: bool) -> S3Op {
    S3Op::Delete { name: key(target), version, condition: Condition::default(), bypass }
}

pub(crate) fn change(target: &str, version: VersionId, change: VersionChange) -> S3Op {
    S3Op::SetVersion { name: key(target), version: Some(version), change }
}

pub(crate) fn id_of(applied: Applied) -> VersionId {
    match applied {
        Ok(Outcome::S3(S3Outcome::Version(info))) => info.id,
        other => panic!("{other:?}"),
    }
}

impl Cluster {
    pub(crate) fn with_bucket(mut self, object_lock: bool) -> Self {
        self.s3(create(object_lock)).unwrap();
        self
    }

    pub(crate) fn s3(&mut self, op: S3Op) -> Applied {
        self.run("bob", Op::S3(op))
    }

    pub(crate) fn set_versioning(&mut self, enabled: bool) {
        self.s3(configure(BucketChange::Versioning { enabled })).unwrap();
    }

    /// Returns the arguments that write ten bytes whose MD5 is 16 times `md5`.
    pub(crate) fn new_put(&self, target: &str, md5: u8) -> PutObject {
        let attributes = Attributes { md5: Some([md5; 16]), ..Attributes::default() };
        PutObject {
            name: key(target),
            root: root(&md5.to_string()),
            size: 10,
            upload: self.upload(),
            object: NewObject { attributes, ..NewObject::default() },
            condition: Condition::default(),
            origin: Origin::Body,
        }
    }

    pub(crate) fn submit(&mut self, put: PutObject) -> Applied {
        self.s3(S3Op::Put(Box::new(put)))
    }

    pub(crate) fn write(&mut self, target: &str) -> VersionId {
        id_of(self.submit(self.new_put(target, 1)))
    }

    pub(crate) fn find(&self, target: &str, id: Option<VersionId>) -> Option<Version> {
        s3_query::find(&self.state, &name("box"), &name(target), id).unwrap()
    }

    /// Returns the ids of a key's versions, newest first.
    pub(crate) fn ids(&self, target: &str) -> Vec<VersionId> {
        let wanted = PageQuery { prefix: target.to_owned(), limit: 1000, ..PageQuery::default() };
        let page = s3_query::versions(&self.state, &name("box"), &wanted, None).unwrap();
        page.rows.iter().map(|(_, (version, _))| version.id()).collect()
    }

    /// Advances both clocks and purges everything that becomes due.
    pub(crate) fn pass(&mut self, millis: u64) {
        self.now = self.now.after_millis(millis);
        if let Some(reading) = &mut self.reading {
            reading.millis += millis;
            self.apply(Actor::System, Op::Purge { entries: Vec::new() }).unwrap();
        }
        let now = query::cluster_clock(&self.state).unwrap().map_or(self.now, |clock| clock.now);
        loop {
            let entries = query::due(&self.state, now, 48).unwrap();
            if entries.is_empty() {
                return;
            }
            self.apply(Actor::System, Op::Purge { entries }).unwrap();
        }
    }

    pub(crate) fn is_freed(&self, upload: OwnerId) -> bool {
        query::upload_state(&self.state, upload).unwrap() == UploadState::Dead
    }

    /// Returns the rows of the S3 tables.
    pub(crate) fn s3_rows(&self) -> Vec<(&bytes::Bytes, &bytes::Bytes)> {
        self.state.iter().filter(|(key, _)| b"BOVWZ".contains(&key[0])).collect()
    }
}
