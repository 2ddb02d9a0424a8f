//! Tests of `shoal oidc`.

use std::fs;

use serde_json::{Value, json};

use crate::login::peer;
use crate::{assert_exit, home, shoal};

#[test]
fn configure_sends_only_the_given_settings_and_reads_the_secret_from_a_file() {
    let peer = peer();
    let home = home();
    let patch = "PATCH /api/v1/oidc/provider";
    peer.script(patch, &[(200, r#"{"provider":null,"redirect_uri":null}"#)]);
    let configure = |flags: &[&str]| {
        shoal(&[&peer.url], &[&["oidc", "configure"][..], flags].concat(), home.path())
    };
    let file = home.path().join("secret");
    let secret_flag = format!("--client-secret-file={}", file.display());
    fs::write(&file, "\n").unwrap();
    assert_exit(&configure(&[&secret_flag]), 2, "on one line");
    assert_exit(&configure(&["--map-group=staff"]), 2, "Staff=staff");
    assert_exit(&configure(&[]), 2, "");
    assert!(peer.recorded(patch).is_empty());

    fs::write(&file, "walrus\n").unwrap();
    let flags = [secret_flag.as_str(), "--map-group=cn=a,dc=b=staff", "--no-required-group"];
    assert_exit(&configure(&flags), 0, "");
    let mut body: Value = serde_json::from_str(&peer.recorded(patch).pop().unwrap().body).unwrap();
    body.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    let expected = json!({
        "client_secret": "walrus",
        "mappings": [{ "provider_group": "cn=a,dc=b", "group": "staff" }],
        "required_group": "",
    });
    assert_eq!(body, expected);
}
