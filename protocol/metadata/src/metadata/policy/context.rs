//! What a gateway knows about a client's request, beyond its user and its operation.

use core::net::IpAddr;

use protocol_base::limits::POLICY_HEADER_BYTES_MAX;
use serde::{Deserialize, Serialize};

use crate::metadata::trash::late_edit::EditBase;

/// A request header, or a property of the signature, that a condition can test. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Header {
    Referer,
    Acl,
    MetadataDirective,
    StorageClass,
    Encryption,
    CustomerAlgorithm,
    /// Set only by the WebDAV gateway. See [`RequestContext::mark_from_drive`].
    Drive,
    AuthType,
    SignatureVersion,
    /// In milliseconds.
    SignatureAge,
    ContentSha256,
    /// The base of a late edit. No condition tests it. From feature level 6.
    EditOf,
}

impl Header {
    /// The headers of S3 requests. Their condition keys are `s3:` and their names.
    pub const S3: [Self; 5] = [
        Self::Acl,
        Self::MetadataDirective,
        Self::StorageClass,
        Self::Encryption,
        Self::CustomerAlgorithm,
    ];

    /// How an S3 request was signed. These have condition keys like [`Self::S3`].
    pub(super) const SIGNATURE: [Self; 4] =
        [Self::AuthType, Self::SignatureVersion, Self::SignatureAge, Self::ContentSha256];

    /// Returns whether only builds with feature level 4 can decode it.
    pub(super) const fn needs_level_4(self) -> bool {
        self as u8 > Self::CustomerAlgorithm as u8
    }

    /// Returns its name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Referer => "referer",
            Self::Acl => "x-amz-acl",
            Self::MetadataDirective => "x-amz-metadata-directive",
            Self::StorageClass => "x-amz-storage-class",
            Self::Encryption => "x-amz-server-side-encryption",
            Self::CustomerAlgorithm => "x-amz-server-side-encryption-customer-algorithm",
            Self::Drive => "x-shoal-drive",
            Self::AuthType => "authtype",
            Self::SignatureVersion => "signatureversion",
            Self::SignatureAge => "signatureage",
            Self::ContentSha256 => "x-amz-content-sha256",
            Self::EditOf => "edit_of",
        }
    }
}

/// The facts that conditions test. A command's log entry carries them, so that the state machine
/// decides as the gateway would. The default is an insecure request from an unknown address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestContext {
    /// The client's address. While it is unknown, a condition on it can deny but never allow.
    pub source: Option<IpAddr>,
    /// Whether the client used HTTPS.
    pub is_secure: bool,
    headers: Vec<(Header, String)>,
}

impl RequestContext {
    /// Sets a header to the first [`POLICY_HEADER_BYTES_MAX`] bytes of `value`, or removes it.
    pub fn set_header(&mut self, header: Header, value: Option<&str>) {
        self.headers.retain(|(other, _)| *other != header);
        let kept =
            |value: &str| value[..value.floor_char_boundary(POLICY_HEADER_BYTES_MAX)].to_owned();
        self.headers.extend(value.map(|value| (header, kept(value))));
    }

    /// Marks a request from a mounted drive, whose commands may be steps of an editor's save. The
    /// mark reaches the log from feature level 4.
    pub fn mark_from_drive(&mut self) {
        self.set_header(Header::Drive, Some(""));
    }

    /// Returns whether the request has the mark of [`Self::mark_from_drive`].
    #[must_use]
    pub fn is_from_drive(&self) -> bool {
        self.header(Header::Drive).is_some()
    }

    /// Makes the request's write fail if this edit would gain readers. Needs feature level 6.
    pub fn set_edit_base(&mut self, EditBase { key, version }: &EditBase) {
        // `set_header` would cut a long key. A native request has no S3 headers, so it has room.
        self.headers.push((Header::EditOf, format!("{version}/{key}")));
    }

    /// Returns the value of [`Self::set_edit_base`].
    #[must_use]
    pub fn edit_base(&self) -> Option<EditBase> {
        self.header(Header::EditOf)?.parse().ok()
    }

    /// Returns whether the request is an S3 form upload. Every form is signed.
    pub(in crate::metadata) fn is_form_upload(&self) -> bool {
        self.header(Header::AuthType) == Some("POST")
    }

    pub(super) fn header(&self, header: Header) -> Option<&str> {
        self.headers.iter().find(|(other, _)| *other == header).map(|(_, value)| value.as_str())
    }
}
