//! `oidc`: no response of a provider causes a panic, and no cookie passes without its state.
#![no_main]

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use protocol_api::oidc::{Discovery, ProviderTokens, SignInFlow, VerifiedClaims};
use protocol_base::WallTime;
use protocol_metadata::metadata::accounts::oidc::{OidcProvider, is_secure_url};

const KEY_SET: &[u8] = include_bytes!("../../../protocol/tests/decoders/oidc.json");

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let provider = OidcProvider::new("https://id.example", "shoal");
    let text = String::from_utf8_lossy(input);
    let now = WallTime::default();
    assert!(!is_secure_url(&text) || text.starts_with("http"));
    if let Ok(found) = Discovery::parse(input, &provider.issuer) {
        assert!(found.token_endpoint.starts_with("https://"));
    }
    drop(ProviderTokens::parse(200, input, now));
    if let Ok(mut claims) = VerifiedClaims::of_renewal(&provider, None, KEY_SET, "1", now) {
        drop(claims.add_user_info(input));
        drop((claims.details(), claims.preferred_name()));
    }
    assert!(SignInFlow::resume(&provider, &text, &text, now).is_err());

    // Each line is one part of a token, and the last also serves as a key set.
    let lines: Vec<&[u8]> = input.split(|byte| *byte == b'\n').collect();
    let parts: Vec<String> = lines.iter().take(3).map(|it| URL_SAFE_NO_PAD.encode(it)).collect();
    let token = parts.join(".");
    assert!(VerifiedClaims::of_token(&provider, &token, KEY_SET, "other", now).is_err());
    drop(VerifiedClaims::of_token(&provider, &token, lines[lines.len() - 1], "n", now));
});
