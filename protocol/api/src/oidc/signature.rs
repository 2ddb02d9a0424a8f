//! Verifies a compact JSON Web Signature (RFC 7515) against a provider's key set (RFC 7517).
//!
//! Only public-key algorithms are accepted, and only with the provider's own keys. Keys and URLs in
//! a token's header are ignored.

use aws_lc_rs::signature::{
    self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use protocol_base::Fault;
use serde_json::Value;

use super::rejected_token;

/// The keys that are tried for one token. Several match only if the token names none.
const CANDIDATE_KEYS_MAX: usize = 8;

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static RsaParameters),
    /// The curve's name in a key, and its algorithm.
    Curve(&'static str, &'static dyn VerificationAlgorithm),
}

const ALGORITHMS: [(&str, Algorithm); 10] = [
    ("RS256", Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256)),
    ("RS384", Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384)),
    ("RS512", Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512)),
    ("PS256", Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA256)),
    ("PS384", Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA384)),
    ("PS512", Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA512)),
    ("ES256", Algorithm::Curve("P-256", &signature::ECDSA_P256_SHA256_FIXED)),
    ("ES384", Algorithm::Curve("P-384", &signature::ECDSA_P384_SHA384_FIXED)),
    ("ES512", Algorithm::Curve("P-521", &signature::ECDSA_P521_SHA512_FIXED)),
    ("EdDSA", Algorithm::Curve("Ed25519", &signature::ED25519)),
];

impl Algorithm {
    fn fits(self, key: &Value) -> bool {
        match self {
            Self::Rsa(_) => key["kty"] == "RSA",
            Self::Curve(curve, _) => key["crv"] == curve,
        }
    }

    fn verifies(self, key: &Value, message: &[u8], signature: &[u8]) -> bool {
        let part = |name: &str| key[name].as_str().and_then(decode).unwrap_or_default();
        match self {
            Self::Rsa(parameters) => {
                // Some providers keep the sign byte of an ASN.1 integer.
                let number = |name: &str| -> Vec<u8> {
                    part(name).into_iter().skip_while(|byte| *byte == 0).collect()
                };
                let public = RsaPublicKeyComponents { n: number("n"), e: number("e") };
                public.verify(parameters, message, signature).is_ok()
            }
            Self::Curve(_, algorithm) => {
                // The byte 4 marks an uncompressed point.
                let point = if key["kty"] == "EC" {
                    [vec![4], part("x"), part("y")].concat()
                } else {
                    part("x")
                };
                UnparsedPublicKey::new(algorithm, point).verify(message, signature).is_ok()
            }
        }
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn decode_object(text: &str) -> Option<Value> {
    serde_json::from_slice(&decode(text)?).ok().filter(Value::is_object)
}

/// Returns the payload of a token that a key of `key_set` has signed.
pub(super) fn verified_payload(token: &str, key_set: &[u8]) -> Result<Value, Fault> {
    let malformed = || rejected_token("it is malformed or encrypted");
    let (message, signature) = token.rsplit_once('.').ok_or_else(malformed)?;
    let (header, payload) = message.split_once('.').ok_or_else(malformed)?;
    let header = decode_object(header).ok_or_else(malformed)?;
    let payload = decode_object(payload).ok_or_else(malformed)?;
    let signature = decode(signature).ok_or_else(malformed)?;
    let (name, algorithm) = ALGORITHMS
        .into_iter()
        .find(|(name, _)| header["alg"] == *name && header["crit"].is_null())
        .ok_or_else(|| {
            rejected_token("its algorithm is not supported; set the provider to RS256")
        })?;

    let key_set: Value = serde_json::from_slice(key_set).unwrap_or_default();
    let candidates = key_set["keys"].as_array().into_iter().flatten().filter(|key| {
        algorithm.fits(key)
            && (header["kid"].is_null() || key["kid"] == header["kid"])
            && (key["use"].is_null() || key["use"] == "sig")
            && (key["alg"].is_null() || key["alg"] == name)
    });
    let is_signed = candidates
        .take(CANDIDATE_KEYS_MAX)
        .any(|key| algorithm.verifies(key, message.as_bytes(), &signature));
    if !is_signed {
        return Err(rejected_token("its signature matches none of the provider's keys"));
    }
    Ok(payload)
}
