//! The headers of server-side encryption.
//!
//! `AES256` changes nothing about a request: it is accepted and reported while the cluster requires
//! encryption at rest. With a customer key (SSE-C), this peer encrypts the content before storing it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::s3::customer_key::{CustomerKey, ObjectKey};
use protocol_metadata::metadata::s3::Attributes;
use protocol_metadata::metadata::{Refusal, SettingRefusal, query};

use super::call::Call;
use super::digest::Hasher;
use super::error::{Result, error};
use super::fields::header;

const SERVER_SIDE: &str = "x-amz-server-side-encryption";
const ALGORITHM: &str = "x-amz-server-side-encryption-customer-algorithm";
const KEY_MD5: &str = "x-amz-server-side-encryption-customer-key-md5";
pub(super) const AES256: &str = "AES256";

/// The object that a customer key is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Target,
    CopySource,
}

/// Returns whether an operation takes encryption headers.
pub(super) fn applies_to(operation: &str) -> bool {
    matches!(
        operation,
        "PutObject"
            | "PostObject"
            | "CopyObject"
            | "GetObject"
            | "HeadObject"
            | "GetObjectAttributes"
            | "CreateMultipartUpload"
            | "UploadPart"
            | "UploadPartCopy"
            | "ListParts"
            | "CompleteMultipartUpload"
    )
}

pub(super) fn is_requested(call: &Call) -> bool {
    call.headers.keys().any(|name| name.as_str().contains("server-side-encryption"))
}

fn customer_key(call: &Call, subject: Subject) -> Result<Option<CustomerKey>> {
    const NAMES: [[&str; 3]; 2] = [
        [ALGORITHM, "x-amz-server-side-encryption-customer-key", KEY_MD5],
        [
            "x-amz-copy-source-server-side-encryption-customer-algorithm",
            "x-amz-copy-source-server-side-encryption-customer-key",
            "x-amz-copy-source-server-side-encryption-customer-key-md5",
        ],
    ];
    let names = NAMES[subject as usize];
    // An empty header must not turn encryption off.
    if !names.iter().any(|name| call.headers.contains_key(*name)) {
        return Ok(None);
    }
    let [algorithm, key, md5] = names.map(|name| header(&call.headers, name));
    let (Some(algorithm), Some(key), Some(md5)) = (algorithm?, key?, md5?) else {
        return Err(error!(InvalidArgument, "a customer key needs all of {}", names.join(", ")));
    };
    if algorithm != AES256 {
        return Err(error!(
            InvalidEncryptionAlgorithmError,
            "the algorithm of a customer key must be AES256"
        ));
    }
    if !call.context.is_secure {
        return Err(error!(
            InvalidRequest,
            "a customer key needs HTTPS; behind a TLS proxy, name that proxy with --trusted-proxy"
        ));
    }
    let key: Option<[u8; 32]> = STANDARD.decode(key).ok().and_then(|bytes| bytes.try_into().ok());
    let key =
        key.ok_or_else(|| error!(InvalidArgument, "a customer key must be 32 bytes in Base64"))?;
    if STANDARD.encode(Hasher::digest(None, &key).md5) != md5 {
        return Err(error!(InvalidArgument, "the customer key does not match its MD5"));
    }
    Ok(Some(CustomerKey::new(key)))
}

/// Checks the encryption headers of a write, other than those of a customer key.
pub(super) async fn check_write(call: &Call) -> Result<()> {
    let is_for_kms = |name: &str| {
        name.strip_prefix(SERVER_SIDE).is_some_and(|rest| {
            ![
                "",
                "-customer-algorithm",
                "-customer-key",
                "-customer-key-md5",
                "-bucket-key-enabled",
            ]
            .contains(&rest)
        })
    };
    let names_kms = call.headers.keys().any(|name| is_for_kms(name.as_str()));
    match header(&call.headers, SERVER_SIDE)? {
        Some(_) if call.headers.contains_key(ALGORITHM) => {
            Err(error!(InvalidArgument, "{SERVER_SIDE} cannot be combined with a customer key"))
        }
        Some("aws:kms" | "aws:kms:dsse") => {
            Err(error!(NotImplemented, "KMS is not supported; use AES256"))
        }
        _ if names_kms => {
            Err(error!(InvalidArgument, "a KMS key or context needs {SERVER_SIDE}: aws:kms"))
        }
        Some(AES256) if call.is_encrypted.get().is_some() => Ok(()),
        Some(AES256) => {
            if !call.node.meta().read(Freshness::Latest, query::requires_encryption).await? {
                return Err(Refusal::from(SettingRefusal::EncryptionNotRequired).into());
            }
            call.is_encrypted.get_or_init(|| ());
            Ok(())
        }
        Some(other) => {
            Err(error!(InvalidArgument, "the encryption method {other:?} is unknown; use AES256"))
        }
        None => Ok(()),
    }
}

/// Checks the encryption headers of a new object. With a customer key, it gives the object a key of
/// its own and returns that.
pub(super) async fn begin(call: &Call, attributes: &mut Attributes) -> Result<Option<ObjectKey>> {
    check_write(call).await?;
    let Some(customer) = customer_key(call, Subject::Target)? else { return Ok(None) };
    let mut secret = [0; 32];
    let mut nonce = [0; 12];
    call.node.env().fill_secret(&mut secret);
    call.node.env().fill_secret(&mut nonce);
    let (key, sealed) = customer.seal(secret, nonce)?;
    attributes.headers.insert(Attributes::SEALED_KEY.to_owned(), sealed);
    Ok(Some(key))
}

/// Returns the key of an object or an upload, if it has one and the request brings its customer key.
pub(super) fn open_if_presented(
    call: &Call,
    subject: Subject,
    attributes: &Attributes,
) -> Result<Option<ObjectKey>> {
    match (customer_key(call, subject)?, attributes.sealed_key()) {
        (Some(customer), Some(sealed)) => match customer.open(sealed) {
            Some(key) => Ok(Some(key)),
            None => {
                Err(error!(InvalidRequest, "the object was encrypted with another customer key"))
            }
        },
        (Some(_), None) => Err(error!(InvalidRequest, "the object has no customer key; send none")),
        (None, _) => Ok(None),
    }
}

/// Like [`open_if_presented`], but fails if the object has a key and the request lacks the customer key.
pub(super) fn open(
    call: &Call,
    subject: Subject,
    attributes: &Attributes,
) -> Result<Option<ObjectKey>> {
    match open_if_presented(call, subject, attributes)? {
        None if attributes.sealed_key().is_some() => Err(key_needed()),
        key => Ok(key),
    }
}

/// Like [`open`], for a read.
pub(super) fn open_to_read(call: &Call, attributes: &Attributes) -> Result<Option<ObjectKey>> {
    if call.headers.contains_key(SERVER_SIDE) {
        return Err(error!(InvalidArgument, "{SERVER_SIDE} is valid only on a write"));
    }
    open(call, Subject::Target, attributes)
}

pub(super) fn key_needed() -> super::error::Error {
    error!(InvalidRequest, "the object is encrypted with a customer key; send that key")
}

/// Adds the headers that report the encryption to a successful response.
pub(super) fn report(call: &mut Call, operation: &str) -> Result<()> {
    if !applies_to(operation) {
        return Ok(());
    }
    if let Some(md5) = header(&call.headers, KEY_MD5)?.map(str::to_owned) {
        call.set_header(ALGORITHM, AES256)?;
        call.set_header(KEY_MD5, &md5)?;
    } else if call.is_encrypted.get().is_some() {
        call.set_header(SERVER_SIDE, AES256)?;
    }
    Ok(())
}
