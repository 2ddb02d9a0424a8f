//! The status names the accounts that do not follow the provider, until its remedy is followed.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;

use super::super::daemon::{Expect, eventually};
use super::{Office, browser};

const REFUSAL: Option<(u16, &str)> = Some((400, r#"{"error":"invalid_grant"}"#));

impl Office {
    /// Starts with a provider that renews the tokens of `ann`, and describes her.
    async fn renewing() -> Self {
        let office = Self::start().await;
        office.provider.state().renews_sessions = true;
        office.provider.state().user_info =
            json!({ "sub": "1", "preferred_username": "ann", "name": "Ann Lee" });
        office.configure(&json!({ "mappings": [] })).expect(200).await;
        office
    }

    /// Waits until the findings of the check `sign-on` have exactly these subjects.
    async fn findings(&self, subjects: &[&str]) -> Vec<Value> {
        eventually(&format!("the findings {subjects:?}"), async || {
            let mut findings = self.read("status").await["findings"].as_array()?.clone();
            findings.retain(|finding| finding["check"] == "sign-on");
            findings.iter().map(|it| &it["subject"]).eq(subjects.iter()).then_some(findings)
        })
        .await
    }

    /// Runs the command of a finding's remedy that starts with `start`, exactly as it is printed.
    async fn follow(&self, finding: &Value, start: &str) {
        let remedy = finding["remedy"].as_str().unwrap();
        self.run(remedy.split('`').find(|part| part.starts_with(start)).expect(remedy)).await;
    }

    async fn run(&self, line: &str) -> String {
        let home = tempfile::tempdir().unwrap();
        let output = Command::new("/bin/sh")
            .args(["-c", line])
            .env_clear()
            .env("PATH", Path::new(env!("CARGO_BIN_EXE_shoald")).parent().unwrap())
            .env("SHOAL_ENDPOINT", &self.daemon.url)
            .env("SHOAL_TOKEN", &self.daemon.token)
            .env("XDG_CONFIG_HOME", home.path())
            .output();
        let output = output.await.unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Signs in as `ann`, and returns the id and the path of a new link of hers.
    async fn sign_in_and_share(&self) -> (String, String) {
        let session = self.finish(&self.attempt().await, 200).await;
        let as_ann = |line: &str| browser(&self.daemon, session.cookie(), line);
        let home = as_ann("GET home").expect(200).await.text("bucket");
        self.daemon.put(&format!("{home}/a.txt"), "text").await;
        let body = json!({ "bucket": home, "key": "a.txt" });
        let link = as_ann("POST shares").json(&body).expect(201).await;
        self.renew_until("users/ann", "Ann Lee").await;
        (link.text("id"), link.text("path"))
    }

    /// Waits for a renewal, which is the only request that changes the provider's token.
    async fn renew(&self) {
        let before = self.provider.state().refresh_token;
        self.configure(&json!({})).expect(200).await;
        let has_rotated = async || (self.provider.state().refresh_token > before).then_some(());
        eventually("a renewal", has_rotated).await;
    }
}

#[tokio::test]
async fn only_an_administrator_sees_an_unconfirmed_account_and_its_links_until_a_sign_in() {
    let office = Office::renewing().await;
    let (link, _) = office.sign_in_and_share().await;
    office.findings(&[]).await;
    office.provider.state().refresh_error = Some((504, ""));
    office.renew_until("users/ann/oidc", "HTTP 504").await;
    office.findings(&["failing"]).await;
    office.provider.state().refresh_error = REFUSAL;
    office.configure(&json!({})).expect(200).await;

    let finding = &office.findings(&["unconfirmed"]).await[0];
    let message = format!(
        "ann: no valid refresh token, so the provider cannot confirm the account until the next sign-in; live links of ann: {link}"
    );
    assert_eq!(finding["message"], message);
    assert!(office.run("shoal oidc show").await.contains(&format!("ann, with live links {link}")));
    let bob = office.daemon.restricted("bob").await;
    let shown = bob.request("GET status").expect(200).await;
    assert!(shown.body.contains("accounts do not follow the sign-on provider"), "{}", shown.body);
    for secret in ["ann:", "disable ann", "live links"] {
        assert!(!shown.body.contains(secret), "{}", shown.body);
    }

    office.provider.state().refresh_error = None;
    office.finish(&office.attempt().await, 200).await;
    office.findings(&[]).await;
}

#[tokio::test]
#[ignore = "long"]
async fn an_outage_disables_nobody_and_the_finding_lasts_as_long_as_a_link() {
    let office = Office::renewing().await;
    // The shortest lifetime makes 45 s an outage.
    office.configure(&json!({ "lifetime_ms": 60_000 })).expect(200).await;
    let (link, path) = office.sign_in_and_share().await;
    office.provider.state().is_down = true;
    tokio::time::sleep(Duration::from_secs(65)).await;
    office.provider.state().refresh_error = REFUSAL;
    office.provider.state().is_down = false;

    let finding = &office.findings(&["unconfirmed"]).await[0];
    assert!(finding["message"].as_str().unwrap().ends_with(&format!("ann: {link}")), "{finding}");
    assert!(office.read("users/ann").await["disabled_by"].is_null());
    let visit = async || office.daemon.guest(&format!("GET {path}")).send().await.unwrap().status();
    assert!(visit().await.is_success());
    office.follow(finding, "shoal user disable").await;
    office.findings(&[]).await;
    assert!(visit().await.is_client_error());
}

#[tokio::test]
async fn a_user_whom_the_provider_disabled_is_a_finding_until_a_sign_in_or_a_confirmation() {
    let office = Office::renewing().await;
    office.sign_in_and_share().await;
    let refuse = async || {
        office.provider.state().refresh_error = REFUSAL;
        office.renew_until("users/ann", r#""disabled_by":"provider""#).await;
        office.findings(&["disabled"]).await.remove(0)
    };
    let message = "ann: disabled by the provider, so their devices and links do not work";
    assert_eq!(refuse().await["message"], message);
    let shown = office.run("shoal oidc show").await;
    assert!(shown.lines().any(|it| it.starts_with("disabled") && it.ends_with(" ann")), "{shown}");

    office.provider.state().refresh_error = None;
    office.finish(&office.attempt().await, 200).await;
    office.findings(&[]).await;
    office.renew().await;

    office.follow(&refuse().await, "shoal user disable").await;
    office.findings(&[]).await;
}

#[tokio::test]
async fn renewals_without_a_profile_are_a_finding_and_losing_it_disables() {
    let office = Office::renewing().await;
    let described = std::mem::replace(&mut office.provider.state().user_info, json!({"sub": "1"}));
    office.finish(&office.attempt().await, 200).await;
    office.findings(&["no-profile"]).await;
    office.renew().await;
    assert!(office.read("users/ann").await["disabled_by"].is_null());

    office.provider.state().user_info = described;
    office.renew_until("users/ann", "Ann Lee").await;
    office.findings(&[]).await;
    office.provider.state().user_info = json!({ "sub": "1" });
    office.renew_until("users/ann", r#""disabled_by":"provider""#).await;
    assert!(office.read("audit").await.to_string().contains("no name or email address"));
}

#[tokio::test]
async fn the_printed_remedy_obtains_a_refresh_token_that_needs_consent() {
    let google = (vec![], vec![("access_type", "offline"), ("prompt", "consent")]);
    let standard =
        (vec!["offline_access"], vec![("scope", "offline_access"), ("prompt", "consent")]);
    for ((scopes, token_needs), subjects) in
        [(google, &["no-refresh-token"][..]), (standard, &["scopes", "no-refresh-token"])]
    {
        let office = Office::renewing().await;
        {
            let mut provider = office.provider.state();
            provider.refused_scope = if scopes.is_empty() { "offline_access" } else { "" };
            (provider.scopes, provider.token_needs) = (scopes, token_needs);
        }
        office.configure(&json!({})).expect(200).await;
        let attempt = office.attempt().await;
        assert!(!attempt.request.contains_key("prompt"));
        office.finish(&attempt, 200).await;
        office.follow(office.findings(subjects).await.last().unwrap(), "shoal oidc").await;
        office.finish(&office.attempt().await, 200).await;
        office.renew_until("users/ann", "Ann Lee").await;
        office.findings(&[]).await;

        let signed_in = office.finish(&office.attempt().await, 200).await;
        let cookies = signed_in.headers.get_all("set-cookie").into_iter();
        let used = cookies.map(|it| it.to_str().unwrap()).find(|it| it.contains("_used")).unwrap();
        let again = office.attempt_in(used.split(';').next().unwrap(), false).await;
        assert_eq!(again.request["prompt"], "login consent");
        office.run("shoal oidc configure --ask-consent false").await;
        office.configure(&json!({ "label": "Acme" })).expect(200).await;
        assert!(!office.attempt().await.request.contains_key("prompt"));
    }
}
