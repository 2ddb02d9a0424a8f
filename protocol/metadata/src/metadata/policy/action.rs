//! The actions that a policy can name.

use serde::{Deserialize, Serialize};

use crate::metadata::access::Access;

macro_rules! actions {
    ($($name:ident: $access:ident,)*) => {
        /// An action, named as in S3. Its position is a bit in stored policies, so actions are only
        /// appended.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Action {
            $($name,)*
        }

        impl Action {
            /// Every action.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// Returns its name without the `s3:` prefix.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }

            /// Returns the access level that allows this action without a policy.
            #[must_use]
            pub const fn access(self) -> Access {
                match self {
                    $(Self::$name => Access::$access,)*
                }
            }
        }
    };
}

actions! {
    GetObject: Read,
    GetObjectVersion: Read,
    GetObjectAttributes: Read,
    GetObjectVersionAttributes: Read,
    GetObjectTagging: Read,
    GetObjectVersionTagging: Read,
    GetObjectAcl: Read,
    GetObjectVersionAcl: Read,
    GetObjectRetention: Read,
    GetObjectLegalHold: Read,
    ListMultipartUploadParts: Read,
    PutObject: Write,
    DeleteObject: Write,
    DeleteObjectVersion: Write,
    PutObjectTagging: Write,
    PutObjectVersionTagging: Write,
    DeleteObjectTagging: Write,
    DeleteObjectVersionTagging: Write,
    PutObjectAcl: Write,
    PutObjectVersionAcl: Write,
    PutObjectRetention: Write,
    PutObjectLegalHold: Write,
    AbortMultipartUpload: Write,
    BypassGovernanceRetention: Manage,
    ListBucket: Read,
    ListBucketVersions: Read,
    ListBucketMultipartUploads: Read,
    GetBucketLocation: Read,
    GetBucketVersioning: Read,
    GetBucketTagging: Read,
    GetBucketAcl: Read,
    GetBucketCors: Read,
    GetLifecycleConfiguration: Read,
    GetBucketObjectLockConfiguration: Read,
    GetBucketWebsite: Read,
    GetEncryptionConfiguration: Read,
    GetBucketOwnershipControls: Read,
    GetBucketPublicAccessBlock: Read,
    GetBucketPolicyStatus: Read,
    GetBucketPolicy: Manage,
    PutBucketPolicy: Manage,
    DeleteBucketPolicy: Manage,
    DeleteBucket: Manage,
    PutBucketVersioning: Manage,
    PutBucketTagging: Manage,
    PutBucketAcl: Manage,
    PutBucketCors: Manage,
    PutLifecycleConfiguration: Manage,
    PutBucketObjectLockConfiguration: Manage,
    PutBucketWebsite: Manage,
    DeleteBucketWebsite: Manage,
    PutEncryptionConfiguration: Manage,
    PutBucketOwnershipControls: Manage,
    PutBucketPublicAccessBlock: Manage,
    GetBucketNotification: Read,
    PutBucketNotification: Manage,
}

impl Action {
    pub(super) const fn bit(self) -> u64 {
        1 << self as u32
    }

    /// Returns whether its resource is an object rather than the bucket.
    #[must_use]
    pub const fn is_on_object(self) -> bool {
        self.bit() < Self::ListBucket.bit()
    }

    /// Returns the action that does the same to a version that the request names.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have one form")]
    pub const fn on_version(self) -> Self {
        match self {
            Self::GetObject => Self::GetObjectVersion,
            Self::GetObjectAttributes => Self::GetObjectVersionAttributes,
            Self::GetObjectTagging => Self::GetObjectVersionTagging,
            Self::GetObjectAcl => Self::GetObjectVersionAcl,
            Self::DeleteObject => Self::DeleteObjectVersion,
            Self::PutObjectTagging => Self::PutObjectVersionTagging,
            Self::DeleteObjectTagging => Self::DeleteObjectVersionTagging,
            Self::PutObjectAcl => Self::PutObjectVersionAcl,
            Self::ListBucket => Self::ListBucketVersions,
            other => other,
        }
    }

    /// Returns [`Self::on_version`] if the request names a version.
    #[must_use]
    pub const fn versioned(self, names_version: bool) -> Self {
        if names_version { self.on_version() } else { self }
    }
}

const _: () = assert!(Action::ALL.len() <= 64);
