//! AWS Signature Version 4, in a header, a query, a form and the chunks of a body.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::{digest, hmac};
use protocol_base::WallTime;
use protocol_base::date::basic_format;

use super::signature::{check_expiry, check_skew, is_equal, request_date};
use super::{Form, Head, Result, Signature, encode_path, number, parse_date, query_headers};

pub(super) const ALGORITHM: &str = "AWS4-HMAC-SHA256";

pub(super) const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

/// The longest lifetime of a presigned URL, as in S3: one week.
const PRESIGNED_SECONDS_MAX: u64 = 7 * 86_400;

/// Longest region in a credential. The signature of every chunk hashes it again.
const REGION_BYTES_MAX: usize = 255;

/// The time of a signature, and the day, region and service that its key is derived for.
#[derive(Clone, Debug)]
pub(super) struct CredentialScope {
    pub(super) date: WallTime,
    timestamp: String,
    path: String,
}

impl CredentialScope {
    /// Splits `KEY/DAY/REGION/s3/aws4_request` into the access key and its scope. Any region is
    /// valid.
    fn parse(credential: &str, date: WallTime) -> core::result::Result<(&str, Self), &'static str> {
        let (access_key, path) = credential.split_once('/').unwrap_or_default();
        let [day, region, "s3", "aws4_request"] = path.split('/').collect::<Vec<_>>()[..] else {
            return Err("the credential must be KEY/YYYYMMDD/REGION/s3/aws4_request");
        };
        if region.len() > REGION_BYTES_MAX {
            return Err("the credential's region is too long");
        }
        let timestamp = basic_format(date);
        if timestamp.get(..8) != Some(day) {
            return Err("the credential's day differs from the date of the signature");
        }
        Ok((access_key, Self { date, timestamp, path: path.to_owned() }))
    }

    fn string_to_sign(&self, kind: &str, rest: &str) -> String {
        format!("{ALGORITHM}{kind}\n{}\n{}\n{rest}", self.timestamp, self.path)
    }
}

/// Reads the `fields` that follow the algorithm in an `Authorization` header.
pub(super) fn of_header(head: &Head, fields: &str, now: WallTime) -> Result<Signature> {
    let malformed = |reason: &str| reject!(AuthorizationHeaderMalformed, "{reason}");
    let pairs: Vec<_> = fields.split(',').map(|field| field.trim().split_once('=')).collect();
    let named: BTreeMap<&str, &str> = pairs.iter().flatten().copied().collect();
    let (3, [Some(credential), Some(names), Some(provided)]) =
        (pairs.len(), ["Credential", "SignedHeaders", "Signature"].map(|name| named.get(name)))
    else {
        return Err(malformed(
            "the Authorization header needs exactly Credential, SignedHeaders and Signature",
        ));
    };
    let (access_key, scope) =
        CredentialScope::parse(credential, request_date(head, now)?).map_err(malformed)?;
    let payload = head
        .header("x-amz-content-sha256")
        .ok_or_else(|| reject!(InvalidRequest, "the x-amz-content-sha256 header is required"))?;
    signature(head, access_key, scope, names, provided, &[payload])
}

pub(super) fn of_query(head: &Head, provided: &str, now: WallTime) -> Result<Signature> {
    let malformed = |reason: &str| reject!(AuthorizationQueryParametersError, "{reason}");
    let required = |name: &str| {
        head.param(name).ok_or_else(|| malformed(&format!("a presigned URL needs {name}")))
    };
    check_algorithm(required("X-Amz-Algorithm")?)?;
    let date = parse_date(required("X-Amz-Date")?)
        .ok_or_else(|| malformed("X-Amz-Date must have the form 20130524T000000Z"))?;
    let (access_key, scope) =
        CredentialScope::parse(required("X-Amz-Credential")?, date).map_err(malformed)?;
    let lifetime_s = number(required("X-Amz-Expires")?)
        .filter(|seconds| *seconds <= PRESIGNED_SECONDS_MAX)
        .ok_or_else(|| {
            reject!(AccessDenied, "X-Amz-Expires must be from 1 to {PRESIGNED_SECONDS_MAX}")
        })?;
    check_skew(date.since(now), date, now)?;
    check_expiry("URL", date.after_millis(lifetime_s * 1000), now)?;
    // Most signers leave the body out, even if the request declares its hash.
    let payloads = [UNSIGNED_PAYLOAD, declared_payload(head)];
    signature(head, access_key, scope, required("X-Amz-SignedHeaders")?, provided, &payloads)
}

/// Returns the access key and scope of a form.
pub(super) fn of_form(form: &Form) -> Result<(&str, CredentialScope)> {
    check_algorithm(form.required("x-amz-algorithm")?)?;
    let date = parse_date(form.required("x-amz-date")?).ok_or_else(|| {
        reject!(InvalidArgument, "x-amz-date must have the form 20130524T000000Z")
    })?;
    CredentialScope::parse(form.required("x-amz-credential")?, date)
        .map_err(|reason| reject!(InvalidArgument, "{reason}"))
}

/// Returns the body's declared SHA-256, or the name of its framing. A hash in the query is signed,
/// so an unsigned header must not replace it.
pub(super) fn declared_payload(head: &Head) -> &str {
    let mut params = head.params.iter().filter(|(_, value)| value != UNSIGNED_PAYLOAD);
    let param = params.find(|(name, _)| name.eq_ignore_ascii_case("x-amz-content-sha256"));
    let declared = param.map(|(_, value)| value.as_str()).or(head.header("x-amz-content-sha256"));
    declared.unwrap_or(UNSIGNED_PAYLOAD)
}

fn check_algorithm(name: &str) -> Result<()> {
    if name != ALGORITHM {
        return Err(reject!(
            NotImplemented,
            "algorithm {name:?} is not supported; use {ALGORITHM}"
        ));
    }
    Ok(())
}

fn signature(
    head: &Head,
    access_key: &str,
    scope: CredentialScope,
    names: &str,
    provided: &str,
    payloads: &[&str],
) -> Result<Signature> {
    let signed: BTreeSet<String> = names.split(';').map(str::to_ascii_lowercase).collect();
    check_coverage(head, &signed)?;
    let signed = Vec::from_iter(signed);
    let method = &head.method;
    let names = signed.join(";");
    let mut queries = BTreeSet::from([head.canonical_query(&["X-Amz-Signature"])]);
    // MinIO's clients do not sort the values of a repeated parameter.
    queries.extend(head.param("events").map(|_| head.query_sorted_by_name(&["X-Amz-Signature"])));
    // Clients differ in whether they encode the path again, and in what they take for a space.
    let paths = BTreeSet::from([encode_path(&head.path), head.raw_path.clone()]);
    let in_query = query_headers::find(head, Some(&signed))?;
    let header_blocks = BTreeSet::from([
        canonical_headers(head, &in_query, &signed, char::is_whitespace),
        canonical_headers(head, &in_query, &signed, |each| each.is_ascii_whitespace()),
    ]);
    let mut candidates = Vec::new();
    for (path, query) in paths.iter().flat_map(|path| queries.iter().map(move |it| (path, it))) {
        for headers in &header_blocks {
            for payload in payloads {
                let request = format!("{method}\n{path}\n{query}\n{headers}\n{names}\n{payload}");
                candidates.push(scope.string_to_sign("", &sha256(request.as_bytes())));
            }
        }
    }
    Ok(Signature {
        access_key: access_key.to_owned(),
        provided: provided.to_owned(),
        scope: Some(scope),
        candidates,
        signed_headers: signed,
        is_form: false,
    })
}

/// Requires that the signature covers `Host`, which can name the bucket, and every `x-amz-` header.
/// Otherwise the holder of a presigned upload URL could add `x-amz-copy-source` or `x-amz-acl`.
fn check_coverage(head: &Head, signed: &BTreeSet<String>) -> Result<()> {
    // A signature in a header covers these two by itself. With a presigned URL, the date has no
    // effect and the hash only adds a check.
    let is_exempt = |name: &str| ["x-amz-content-sha256", "x-amz-date"].contains(&name);
    let names = head.headers.keys().map(String::as_str);
    let mut needed =
        names.filter(|name| name.starts_with("x-amz-") && !is_exempt(name)).chain(["host"]);
    match needed.find(|name| !signed.contains(*name)) {
        Some(name) => Err(reject!(AccessDenied, "the signature does not cover header {name}")),
        None => Ok(()),
    }
}

fn canonical_headers(
    head: &Head,
    in_query: &BTreeMap<String, String>,
    names: &[String],
    is_space: fn(char) -> bool,
) -> String {
    let mut block = String::new();
    for name in names {
        // Proxies answer `Expect` themselves and remove it. It has only one possible value.
        let absent = if name == "expect" { "100-continue" } else { "" };
        let sent = head.headers.get(name).or(in_query.get(name));
        let words = sent.map_or(absent, String::as_str).split(is_space);
        let value = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
        block.extend([name.as_str(), ":", value.as_str(), "\n"]);
    }
    block
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest::digest(&digest::SHA256, bytes).as_ref())
}

/// Verifies the chunks of a body. Each signature covers the previous one, starting with the
/// request's, so chunks cannot be reordered, repeated or dropped.
#[derive(Debug)]
pub struct ChunkSigner {
    key: Box<hmac::Key>,
    scope: CredentialScope,
    previous: String,
}

impl ChunkSigner {
    pub(super) fn new(scope: &CredentialScope, secret: &str, seed: &str) -> Self {
        let key = |bytes: &[u8]| Box::new(hmac::Key::new(hmac::HMAC_SHA256, bytes));
        let mut derived = key(format!("AWS4{secret}").as_bytes());
        for part in scope.path.split('/') {
            derived = key(hmac::sign(&derived, part.as_bytes()).as_ref());
        }
        Self { key: derived, scope: scope.clone(), previous: seed.to_owned() }
    }

    pub(super) fn sign(&self, text: &str) -> String {
        hex::encode(hmac::sign(&self.key, text.as_bytes()).as_ref())
    }

    pub(super) fn verify_chunk(&mut self, hash: &[u8], provided: &str) -> Result<()> {
        self.verify(
            "-PAYLOAD",
            &format!("{}\n{}", sha256(b""), hex::encode(hash)),
            provided,
            "a chunk",
        )
    }

    pub(super) fn verify_trailer(&mut self, canonical: &str, provided: &str) -> Result<()> {
        self.verify("-TRAILER", &sha256(canonical.as_bytes()), provided, "the trailer")
    }

    fn verify(&mut self, kind: &str, hashes: &str, provided: &str, what: &str) -> Result<()> {
        let text = self.scope.string_to_sign(kind, &format!("{}\n{hashes}", self.previous));
        self.previous = self.sign(&text);
        if !is_equal(&self.previous, provided) {
            return Err(reject!(
                SignatureDoesNotMatch,
                "the signature of {what} does not match; the body may have changed in transit"
            ));
        }
        Ok(())
    }
}
