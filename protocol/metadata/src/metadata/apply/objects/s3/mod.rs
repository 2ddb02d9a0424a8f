//! Applies [`S3Op`], and provides the hooks through which native commands respect S3 state.

mod acl;
mod bucket;
mod hooks;
mod metadata;
mod multipart;
mod object;

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::outcome::Outcome;
use crate::metadata::s3::{S3Op, S3Refusal};

impl From<S3Refusal> for Stop {
    fn from(refusal: S3Refusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn s3(&mut self, op: &S3Op) -> Result<Outcome, Stop> {
        self.require_level(feature::ACCESS_CONTROL)?;
        match op {
            S3Op::CreateBucket { name, object_lock, public_read, location } => {
                self.create_s3_bucket(name, *object_lock, *public_read, location)
            }
            S3Op::ConfigureBucket { name, change } => self.configure_bucket(name, change),
            S3Op::Put(put) => self.put_s3_object(put),
            S3Op::NativePut(put) => self.put_with_metadata(put),
            S3Op::SetMetadata { name, metadata, precondition } => {
                self.set_metadata(name, metadata, precondition)
            }
            S3Op::Delete { name, version, condition, bypass } => {
                self.delete_s3_object(name, *version, condition, *bypass)
            }
            S3Op::SetVersion { name, version, change } => self.set_version(name, *version, change),
            S3Op::CreateMultipart { name, object, checksum } => {
                self.create_multipart(name, object, *checksum)
            }
            S3Op::PutPart { name, id, part } => self.put_part(name, *id, part),
            S3Op::AbortMultipart { name, id } => self.abort_multipart(name, *id),
            S3Op::Expire { name, revision, expiry } => {
                self.expire_by_rule(name, *revision, *expiry)
            }
        }
    }
}
