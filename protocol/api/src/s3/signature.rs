//! Finds the signature of a request or form, and verifies it.

use core::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use protocol_base::WallTime;
use protocol_base::date::basic_format;
use protocol_metadata::metadata::policy::{Header, RequestContext};

use super::v4::{ChunkSigner, CredentialScope};
use super::{Form, Head, Rejection, Result, v2, v4};

/// How far the date of a signed request may be from the peer's clock.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// A signature that is well-formed and current, but not yet verified.
#[derive(Debug)]
pub struct Signature {
    pub(super) access_key: String,
    pub(super) provided: String,
    /// `None` for version 2.
    pub(super) scope: Option<CredentialScope>,
    /// The strings that a client may have signed for this request.
    pub(super) candidates: Vec<String>,
    /// The names in a version 4 signature's `SignedHeaders`.
    pub(super) signed_headers: Vec<String>,
    pub(super) is_form: bool,
}

impl Signature {
    /// Returns the signature in a request's headers or query, or `None` if it is anonymous.
    ///
    /// # Errors
    /// If the signature is malformed, is not valid at `now`, or leaves out a header or parameter
    /// that would change what the request does.
    pub fn of_request(head: &Head, now: WallTime) -> Result<Option<Self>> {
        let authorization = head.header("authorization");
        // A proxy's own credentials may accompany a presigned URL.
        let is_in_header = authorization.is_some_and(|value| value.starts_with("AWS"));
        let signature = match (head.param("X-Amz-Signature"), head.param("Signature")) {
            (Some(provided), None) if !is_in_header => v4::of_query(head, provided, now),
            (None, Some(provided)) if !is_in_header => v2::of_query(head, provided, now),
            (None, None) => match authorization.map(|value| value.split_once(' ')) {
                None => return Ok(None),
                Some(Some((v4::ALGORITHM, fields))) => v4::of_header(head, fields, now),
                Some(Some(("AWS", credentials))) => v2::of_header(head, credentials, now),
                Some(Some(("AWS4-ECDSA-P256-SHA256", _))) => {
                    Err(reject!(NotImplemented, "Signature Version 4A is not supported"))
                }
                Some(_) => Err(reject!(
                    AccessDenied,
                    "the Authorization header must start with {} or AWS",
                    v4::ALGORITHM
                )),
            },
            _ => Err(reject!(InvalidArgument, "a request can have only one signature")),
        };
        signature.map(Some)
    }

    /// Returns the signature of a form's policy. Only the policy limits how long it is valid.
    ///
    /// # Errors
    /// If the form is not signed, or a field of the signature is missing or malformed.
    pub fn of_form(form: &Form) -> Result<Self> {
        let (access_key, scope, provided) =
            match (form.fields.get("x-amz-signature"), form.fields.get("signature")) {
                (Some(provided), None) => {
                    let (access_key, scope) = v4::of_form(form)?;
                    (access_key, Some(scope), provided)
                }
                (None, Some(provided)) => (form.required("awsaccesskeyid")?, None, provided),
                (None, None) => return Err(reject!(AccessDenied, "the form is not signed")),
                (Some(_), Some(_)) => {
                    return Err(reject!(InvalidArgument, "a form can have only one signature"));
                }
            };
        Ok(Self {
            access_key: access_key.to_owned(),
            provided: provided.clone(),
            scope,
            candidates: vec![form.required("policy")?.to_owned()],
            signed_headers: Vec::new(),
            is_form: true,
        })
    }

    /// Returns the access key that the request claims.
    #[must_use]
    pub fn access_key(&self) -> &str {
        &self.access_key
    }

    /// Adds what the conditions of a bucket policy can test about the signature.
    pub fn describe(&self, head: &Head, now: WallTime, context: &mut RequestContext) {
        let is_presigned = head.param("X-Amz-Signature").or(head.param("Signature")).is_some();
        // As in S3, a version 2 signature has the age 0.
        let age = self.scope.as_ref().map_or(Duration::ZERO, |scope| now.since(scope.date));
        let (kind, age) = match (self.is_form, is_presigned) {
            (true, _) => ("POST", Some(age)),
            (false, true) => ("REST-QUERY-STRING", Some(age)),
            (false, false) => ("REST-HEADER", None),
        };
        let version = if self.scope.is_some() { v4::ALGORITHM } else { "AWS" };
        let payload = if self.is_form { v4::UNSIGNED_PAYLOAD } else { v4::declared_payload(head) };
        // A body in unsigned chunks must not get around a Deny of unsigned bodies.
        let is_unsigned = payload.contains(v4::UNSIGNED_PAYLOAD);
        let payload = if is_unsigned { v4::UNSIGNED_PAYLOAD } else { payload };
        context.set_header(Header::AuthType, Some(kind));
        context.set_header(Header::SignatureVersion, Some(version));
        context
            .set_header(Header::SignatureAge, age.map(|it| it.as_millis().to_string()).as_deref());
        context.set_header(Header::ContentSha256, Some(payload));
    }

    /// Verifies the signature in constant time. For version 4, returns the signer of body chunks.
    ///
    /// # Errors
    /// `SignatureDoesNotMatch`. Its message describes `head` and contains no secret.
    pub fn verify(&self, head: &Head, secret: &str) -> Result<Option<ChunkSigner>> {
        let signer =
            self.scope.as_ref().map(|scope| ChunkSigner::new(scope, secret, &self.provided));
        let is_valid = self.candidates.iter().any(|text| match &signer {
            Some(signer) => is_equal(&signer.sign(text), &self.provided),
            None => is_equal(&v2::sign(secret, text), &self.provided),
        });
        if is_valid { Ok(signer) } else { Err(self.mismatch(head)) }
    }

    /// Omits the values of other headers, because a proxy may have added secret ones.
    fn mismatch(&self, head: &Head) -> Rejection {
        if self.is_form {
            return reject!(
                SignatureDoesNotMatch,
                "the signature does not match the form's policy; check the secret key"
            );
        }
        let (present, missing): (Vec<&str>, Vec<&str>) = (self.signed_headers.iter())
            .map(String::as_str)
            .partition(|name| head.headers.contains_key(*name));
        let list = |label: &str, names: &[&str]| match names {
            [] => String::new(),
            names => format!(" {label}: {}.", names.join(", ")),
        };
        reject!(
            SignatureDoesNotMatch,
            "the signature of key {} does not match what arrived: {} {} with Host {}.{}{} \
             Check the secret key. A proxy must pass on the Host header with its port, the path, \
             the query and every signed header unchanged",
            self.access_key.escape_debug(),
            head.method,
            head.raw_path.escape_debug(),
            head.header("host").unwrap_or("missing").escape_debug(),
            list("Signed headers that arrived", &present),
            list("Signed headers that did not arrive", &missing)
        )
    }
}

pub(super) fn is_equal(expected: &str, provided: &str) -> bool {
    verify_slices_are_equal(expected.as_bytes(), provided.as_bytes()).is_ok()
}

/// Returns the date of a request that is signed in its headers, if it is close to `now`.
pub(super) fn request_date(head: &Head, now: WallTime) -> Result<WallTime> {
    let date = head.header("x-amz-date").or(head.header("date")).and_then(super::parse_date);
    let date =
        date.ok_or_else(|| reject!(AccessDenied, "a valid Date or x-amz-date header is required"))?;
    check_skew(date.since(now).max(now.since(date)), date, now)?;
    Ok(date)
}

pub(super) fn check_skew(skew: Duration, date: WallTime, now: WallTime) -> Result<()> {
    if skew > CLOCK_SKEW_MAX {
        return Err(reject!(
            RequestTimeTooSkewed,
            "the request is dated {} but the peer's clock says {}; they can differ by 15 minutes",
            basic_format(date),
            basic_format(now)
        ));
    }
    Ok(())
}

pub(super) fn check_expiry(what: &str, expires: WallTime, now: WallTime) -> Result<()> {
    if now > expires {
        // Some clients recognise an expired URL by the first three words.
        return Err(reject!(
            AccessDenied,
            "Request has expired: the {what} was valid until {}, and the peer's clock says {}",
            basic_format(expires),
            basic_format(now)
        ));
    }
    Ok(())
}
