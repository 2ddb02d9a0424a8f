//! Who can find whom, and how a typed name matches in another letter case.

use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User};
use super::file_grants::owner;

pub(super) async fn set_list_people(daemon: &Daemon, is_on: bool) {
    let setting = json!({ "list_people": is_on });
    daemon.admin("PATCH /api/v1/cluster/options").json(&setting).expect(200).await;
}

async fn suggest(user: &User<'_>, prefix: &str) -> Value {
    user.request(&format!("GET people?prefix={prefix}")).expect(200).await.json()
}

/// Shares a file with a typed name, and revokes that. Returns the recipient, or the error.
async fn share(giver: &User<'_>, kind: &str, typed: &str) -> String {
    let body = json!({ "bucket": "box", "key": "plan.txt", kind: typed, "access": "read" });
    let response = giver.request("POST file-grants").json(&body).send().await.unwrap();
    let status = response.status().as_u16();
    let reply: Value = response.json().await.unwrap();
    let Some(id) = reply["id"].as_str() else {
        return format!("{status} {}", reply["detail"].as_str().unwrap().replace(typed, "NAME"));
    };
    giver.request(&format!("DELETE file-grants/{id}")).expect(204).await;
    reply[kind].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn another_letter_case_matches_only_a_unique_name_that_the_caller_may_see() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    for user in ["ben", "Cora"] {
        daemon.restricted(user).await;
    }
    daemon.admin("POST /api/v1/groups").json(&json!({ "name": "Band" })).expect(201).await;
    let everyone = json!({ "users": ["Cora", "admin", "ben"], "groups": [] });
    assert_eq!(suggest(&ann, "").await, everyone);
    assert_eq!(suggest(&ann, "cO").await["users"], json!(["Cora"]));
    for (kind, typed, listed, unlisted) in [
        ("user", "Ben", Some("ben"), Some("ben")),
        ("user", "Cora", Some("Cora"), Some("Cora")),
        ("user", "cora", Some("Cora"), None),
        ("group", "band", Some("Band"), None),
    ] {
        let missing = share(&ann, kind, "nobody").await;
        assert!(missing.starts_with("404"), "{missing}");
        for (is_on, expected) in [(true, listed), (false, unlisted)] {
            set_list_people(&daemon, is_on).await;
            assert_eq!(share(&ann, kind, typed).await, expected.unwrap_or(&missing), "{typed}");
        }
    }
    for prefix in ["", "c", "cora", "band", "é"] {
        assert_eq!(suggest(&ann, prefix).await, json!({ "users": [], "groups": [] }), "{prefix}");
    }
    let read = json!({ "access": "read" });
    ann.request("PUT grants/box/cora").json(&read).expect(404).await;
    assert_eq!(ann.request("PUT grants/box/Ben").json(&read).expect(200).await.text("user"), "ben");
    ann.request("DELETE grants/box/BEN").expect(204).await;
}

#[tokio::test]
async fn a_long_list_says_so_and_keeps_the_full_name() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    for name in (0..50).map(|number| format!("Bo{number}")).chain(["bo".to_owned()]) {
        daemon.admin("POST /api/v1/users").json(&json!({ "name": name })).expect(201).await;
    }
    let found = suggest(&ann, "BO").await;
    assert!(found["more"] == true && found["users"][49] == "bo", "{found}");
    daemon.admin("POST /api/v1/users/Bo7/disable").expect(200).await;
    assert!(suggest(&ann, "BO").await["more"].is_null());
}
