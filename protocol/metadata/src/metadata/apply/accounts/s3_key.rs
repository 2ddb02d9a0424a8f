//! Creates S3 access keys. Removing a key's token also removes its credentials.

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::outcome::Outcome;
use crate::metadata::s3_key::{CreateS3Key, S3SecretKey};

impl Step<'_> {
    pub(crate) fn create_s3_key(&mut self, create: &CreateS3Key) -> Result<Outcome, Stop> {
        if self.level()? < feature::ACCESS_CONTROL {
            return Err(invalid("S3 keys need feature level 2; run `shoal cluster upgrade`"));
        }
        let CreateS3Key { user, credentials, label, ttl_ms } = create;
        let hash = credentials.access_key.token_hash();
        let outcome = match ttl_ms {
            Some(ttl_ms) => self.create_expiring_token(user, &hash, label, *ttl_ms)?,
            None => self.create_token(user, &hash, label)?,
        };
        self.set(keys::s3_key(self.index), credentials)?;
        let mut redacted = create.clone();
        redacted.credentials.secret_key = S3SecretKey::default();
        self.audit(Op::CreateS3Key(redacted))?;
        Ok(outcome)
    }
}
