//! Actions of S3 and MinIO that no permission check asks for. The policies in applications' manuals
//! list them beside those that matter, so an Allow may name them. They grant nothing.

/// Actions whose requests Shoal serves under another rule. A Deny of one would not be enforced.
pub(super) const DECIDED_OTHERWISE: &[&str] = &[
    "CreateBucket",
    "DeleteBucketCors",
    "DeleteBucketOwnershipControls",
    "GetAccelerateConfiguration",
    "GetBucketLogging",
    "GetBucketRequestPayment",
    "GetInventoryConfiguration",
    "GetReplicationConfiguration",
    "HeadBucket",
    "ListAllMyBuckets",
    "ListenBucketNotification",
    "ListenNotification",
];

/// Actions whose requests Shoal always refuses. A Deny of one already holds.
pub(super) const UNIMPLEMENTED: &[&str] = &[
    "ForceDeleteBucket",
    "GetAccountPublicAccessBlock",
    "GetAnalyticsConfiguration",
    "GetIntelligentTieringConfiguration",
    "GetMetricsConfiguration",
    "GetObjectTorrent",
    "GetObjectVersionForReplication",
    "GetObjectVersionTorrent",
    "ListAccessPoints",
    "ObjectOwnerOverrideToBucketOwner",
    "PutAccelerateConfiguration",
    "PutAnalyticsConfiguration",
    "PutBucketLogging",
    "PutBucketRequestPayment",
    "PutIntelligentTieringConfiguration",
    "PutInventoryConfiguration",
    "PutMetricsConfiguration",
    "PutReplicationConfiguration",
    "ReplicateDelete",
    "ReplicateObject",
    "ReplicateTags",
    "RestoreObject",
];
