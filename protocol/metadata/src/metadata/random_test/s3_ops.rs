//! Generates random commands of the S3 data model.

use protocol_base::WallTime;

use super::Generator;
use super::side_tables::{multiparts, versions};
use crate::metadata::s3::{
    Attributes, BucketChange, Condition, DefaultRetention, Expiration, Expiry, LifecycleRule,
    NativePut, NewObject, Origin, Part, Period, PutObject, Retention, RetentionMode, S3Op,
    UserMetadata, VersionChange, VersionId, query,
};
use crate::metadata::testing::{World, content};
use crate::metadata::{BucketName, Content, Label, ObjectName, Op, Precondition};

const MODES: [RetentionMode; 2] = [RetentionMode::Governance, RetentionMode::Compliance];

pub(super) fn create_bucket(name: BucketName, object_lock: bool) -> Op {
    Op::S3(S3Op::CreateBucket { name, object_lock, public_read: false, location: Label::default() })
}

fn put(name: ObjectName, content: Content, object: NewObject, origin: Origin) -> S3Op {
    let (Content { root, size, upload, .. }, condition) = (content, Condition::default());
    S3Op::Put(Box::new(PutObject { name, root, size, upload, object, condition, origin }))
}

impl Generator {
    pub(super) fn s3_op(&mut self, world: &World) -> S3Op {
        let name = self.object();
        let version = self.version_id(world, &name);
        match self.below(24) {
            0 => S3Op::CreateBucket {
                name: name.bucket,
                object_lock: self.one_in(3),
                public_read: self.one_in(4),
                location: Label::default(),
            },
            1 | 2 => S3Op::ConfigureBucket { name: name.bucket, change: self.bucket_change() },
            3..=6 => {
                let content = self.open_content();
                put(name, content, self.new_object(world), Origin::Body)
            }
            7 | 8 => self.copy(world, name),
            9 => S3Op::NativePut(Box::new(NativePut {
                name,
                content: self.open_content(),
                tags: self.tags(),
                public: self.one_in(2),
                precondition: Precondition::default(),
                create_bucket: self.one_in(3),
                metadata: self.metadata(),
            })),
            10..=12 => S3Op::Delete {
                name,
                version,
                condition: Condition::default(),
                bypass: self.one_in(2),
            },
            13..=15 => S3Op::SetVersion { name, version, change: self.version_change(world) },
            16 => {
                let metadata = self.metadata();
                let precondition = Precondition::default();
                S3Op::SetMetadata { name, metadata, precondition }
            }
            17 => {
                let object = Box::new(self.new_object(world));
                S3Op::CreateMultipart { name, object, checksum: None }
            }
            18..=21 => self.multipart_op(world, name),
            _ => self.expiry(world, name),
        }
    }

    /// Returns content whose upload is usually in a session that was opened.
    fn open_content(&mut self) -> Content {
        let [first, second] = [self.upload(), self.upload()];
        let is_opened = (1..1_000_000).contains(&crate::metadata::session_of(first));
        content(if is_opened { first } else { second })
    }

    fn version_id(&mut self, world: &World, name: &ObjectName) -> Option<VersionId> {
        let mut ids = vec![None, Some(VersionId::NULL)];
        ids.extend(versions(world, name).iter().map(|version| Some(version.id())));
        self.pick(&ids)
    }

    fn metadata(&mut self) -> UserMetadata {
        UserMetadata::new(self.tags().as_map().clone()).unwrap()
    }

    fn retention(&mut self, world: &World) -> Retention {
        Retention { mode: self.pick(&MODES), until: world.at.after_millis(self.below(20_000)) }
    }

    fn new_object(&mut self, world: &World) -> NewObject {
        let attributes = Attributes {
            public_read: self.one_in(4),
            retention: self.one_in(4).then(|| self.retention(world)),
            legal_hold: self.one_in(10),
            ..Attributes::default()
        };
        NewObject { attributes, ..NewObject::default() }
    }

    fn copy(&mut self, world: &World, to: ObjectName) -> S3Op {
        let name = self.object();
        let stored = world.versions(&name).into_iter();
        let mut sources: Vec<_> = stored.filter_map(|it| Some((it.version, it.content?))).collect();
        sources.push((0, self.open_content()));
        let (version, content) = self.pick(&sources);
        let is_current = self.one_in(3);
        put(to, content, self.new_object(world), Origin::Copy { name, version, is_current })
    }

    fn bucket_change(&mut self) -> BucketChange {
        match self.below(7) {
            0 | 1 => BucketChange::Versioning { enabled: self.one_in(2) },
            2 => {
                let retention =
                    DefaultRetention { mode: self.pick(&MODES), period: Period::Days(1) };
                BucketChange::ObjectLock(self.one_in(3).then_some(retention))
            }
            3 => BucketChange::PublicRead(self.one_in(2)),
            4 => BucketChange::Tags(self.tags()),
            _ => BucketChange::Lifecycle(vec![LifecycleRule {
                enabled: true,
                expiration: Some(Expiration::Days(1)),
                ..LifecycleRule::default()
            }]),
        }
    }

    fn version_change(&mut self, world: &World) -> VersionChange {
        match self.below(5) {
            0 => VersionChange::Tags(self.tags()),
            1 => VersionChange::PublicRead(self.one_in(2)),
            2 => VersionChange::LegalHold(self.one_in(2)),
            _ => VersionChange::Retention {
                retention: (!self.one_in(4)).then(|| self.retention(world)),
                bypass: self.one_in(2),
            },
        }
    }

    fn multipart_op(&mut self, world: &World, name: ObjectName) -> S3Op {
        let mut uploads = vec![(name, 0, NewObject::default())];
        uploads.extend(multiparts(world).into_iter().map(|(name, it)| (name, it.id, it.object)));
        let ((name, id, object), content) = (self.pick(&uploads), self.open_content());
        match self.below(6) {
            0 => S3Op::AbortMultipart { name, id },
            // The API completes an upload with the metadata that it was created with.
            1 => put(name, content, object, Origin::Multipart(id)),
            _ => {
                let Content { root, size, upload, .. } = content;
                let number = self.pick(&[0, 1, 1, 2, 2]);
                let modified = WallTime::default();
                let part =
                    Part { number, root, size, upload, md5: [0; 16], checksum: None, modified };
                S3Op::PutPart { name, id, part }
            }
        }
    }

    /// Returns an expiry that may be stale, and that may name a locked version.
    fn expiry(&mut self, world: &World, name: ObjectName) -> S3Op {
        let revisions = query::lifecycle_revisions(&world.map, None).unwrap();
        let revision = revisions.iter().find(|(bucket, _)| *bucket == name.bucket);
        let revision = revision.map_or(0, |(_, revision)| *revision);
        let mut numbers: Vec<u64> = world.versions(&name).iter().map(|it| it.version).collect();
        numbers.push(0);
        let mut expiries =
            vec![Expiry::Version { version: self.pick(&numbers), newest: numbers[0] }];
        let uploads = multiparts(world).into_iter().filter(|(other, _)| *other == name);
        expiries.extend(uploads.map(|(_, upload)| Expiry::Multipart(upload.id)));
        S3Op::Expire { name, revision, expiry: self.pick(&expiries) }
    }
}
