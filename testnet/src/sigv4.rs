//! AWS Signature Version 4, for requests whose path and query need no escaping.

use hmac::{Hmac, KeyInit, Mac};
use protocol_api::S3_REGION;
use protocol_base::WallTime;
use protocol_base::date::basic_format;
use sha2::{Digest, Sha256};

/// An S3 key pair.
#[derive(Clone, Debug)]
pub(crate) struct Credentials {
    pub(crate) access_key: String,
    pub(crate) secret_key: String,
}

/// Signs requests with a fixed timestamp, which servers accept for 15 minutes.
#[derive(Clone, Debug)]
pub(crate) struct Signer {
    access_key: String,
    timestamp: String,
    scope: String,
    signing_key: Hmac<Sha256>,
}

impl Signer {
    pub(crate) fn new(credentials: &Credentials, unix_s: u64) -> anyhow::Result<Self> {
        let timestamp = basic_format(WallTime::from_unix_millis(unix_s * 1000));
        let date = timestamp[..8].to_owned();
        let scope = format!("{date}/{S3_REGION}/s3/aws4_request");
        let secret = format!("AWS4{}", credentials.secret_key);
        let mut key = Hmac::<Sha256>::new_from_slice(secret.as_bytes())?;
        for part in scope.split('/') {
            key = Hmac::new_from_slice(&key.chain_update(part).finalize().into_bytes())?;
        }
        Ok(Self { access_key: credentials.access_key.clone(), timestamp, scope, signing_key: key })
    }

    /// Returns the value of the `x-amz-date` header.
    pub(crate) fn timestamp(&self) -> &str {
        &self.timestamp
    }

    /// Returns the `Authorization` header. `headers` must be sorted by their lowercase names. If `path` has a
    /// query, its parameters must be sorted too, and each must have an equals sign.
    pub(crate) fn authorization(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        payload_hash: &str,
    ) -> String {
        let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let lines: String = headers.iter().flat_map(|&(name, v)| [name, ":", v, "\n"]).collect();
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let request = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{payload_hash}");
        let Self { access_key, timestamp, scope, signing_key } = self;
        let digest = hex::encode(Sha256::digest(request));
        let text = format!("AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{digest}");
        let signature = hex::encode(signing_key.clone().chain_update(text).finalize().into_bytes());
        format!(
            "AWS4-HMAC-SHA256 Credential={access_key}/{scope},SignedHeaders={names},Signature={signature}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{Credentials, Signer};

    /// The "GET Object" and "Get Bucket (List Objects)" examples of the Amazon S3 API reference.
    #[test]
    fn the_signature_matches_the_aws_example() {
        let credentials = Credentials {
            access_key: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret_key: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned(),
        };
        let signer = Signer::new(&credentials, 1_369_353_600).unwrap();
        let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let headers = [
            ("host", "examplebucket.s3.amazonaws.com"),
            ("range", "bytes=0-9"),
            ("x-amz-content-sha256", empty),
            ("x-amz-date", signer.timestamp()),
        ];
        assert_eq!(
            signer.authorization("GET", "/test.txt", &headers, empty),
            "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,\
             SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,\
             Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        );
        let headers = [headers[0], headers[2], headers[3]];
        let listing = signer.authorization("GET", "/?max-keys=2&prefix=J", &headers, empty);
        let signature = "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7";
        assert!(listing.ends_with(signature), "{listing}");
    }
}
