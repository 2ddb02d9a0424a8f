//! Limits of the S3 API.

/// Total size of the names and values in one object's user metadata. S3 allows 2 KiB.
pub const USER_METADATA_BYTES_MAX: usize = 8 << 10;

/// Total size of one object's stored content headers, such as `Content-Disposition`.
pub const S3_HEADERS_BYTES_MAX: usize = 8 << 10;

/// Largest body of a `PutObject` or `UploadPart` request, as in S3.
pub const S3_PUT_BYTES_MAX: u64 = 5 << 30;

/// Smallest part of a multipart upload other than the last, as in S3.
pub const S3_PART_BYTES_MIN: u64 = 5 << 20;

/// Highest part number, as in S3.
pub const S3_PARTS_MAX: u32 = 10_000;

/// Unfinished multipart uploads per bucket. Removing the bucket aborts them all in one command.
pub const S3_UPLOADS_MAX: u32 = 10_000;

/// How long a multipart upload is kept after its last part: one week.
pub const S3_UPLOAD_IDLE_MS: u64 = 7 * 86_400_000;

/// Size of a bucket policy, as in S3.
pub const POLICY_BYTES_MAX: usize = 20 << 10;

/// Bytes of a request header that a policy's condition sees.
pub const POLICY_HEADER_BYTES_MAX: usize = 512;

/// Rules in a bucket's CORS, lifecycle or website configuration.
pub const S3_RULES_MAX: usize = 100;

/// Largest XML request body. It fits a list of 10,000 parts with checksums.
pub const S3_XML_BYTES_MAX: usize = 4 << 20;

/// Deepest nesting of elements in an XML request body. S3's own documents need six levels.
pub const S3_XML_DEPTH_MAX: usize = 16;

/// Total size of a browser upload's fields, which precede the file.
pub const S3_FORM_FIELDS_BYTES_MAX: usize = 64 << 10;
