//! Today's JSON types keep every field and value of recorded responses.
//!
//! `vectors/api-format-N.json` holds responses of the build that wrote format N.

use protocol_api as api;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Returns whether `whole` has every field of `part`, with the same value.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(name, part)| whole.get(name).is_some_and(|it| contains(it, part)))
        }
        (Value::Array(whole), Value::Array(part)) => {
            whole.len() == part.len() && whole.iter().zip(part).all(|(a, b)| contains(a, b))
        }
        _ => whole == part,
    }
}

/// Checks that a `T` reads a document and loses nothing.
fn preserve<T: Serialize + DeserializeOwned>(document: &Value) {
    let name = std::any::type_name::<T>();
    let output = json!(T::deserialize(document).expect(name));
    assert!(contains(&output, document), "{document} became {output}");
}

#[test]
fn recorded_responses_lose_no_field() {
    let recorded: [Value; 3] = [
        include_str!("vectors/api-format-4.json"),
        include_str!("vectors/api-format-5.json"),
        include_str!("vectors/api-format-6.json"),
    ]
    .map(|text| serde_json::from_str(text).unwrap());
    for sent in &recorded {
        preserve::<api::Buckets>(&sent["buckets"]);
        preserve::<api::Listing>(&sent["objects"]);
        preserve::<api::Versions>(&sent["versions"]);
        preserve::<api::ChangeList>(&sent["changes"]);
        preserve::<api::SearchPage>(&sent["search"]);
        preserve::<api::Users>(&sent["users"]);
        preserve::<api::Secret>(&sent["secret"]);
        preserve::<api::Tokens>(&sent["tokens"]);
        preserve::<api::Session>(&sent["session"]);
        preserve::<api::BrowserSessions>(&sent["sessions"]);
        preserve::<api::Status>(&sent["status"]);
    }
    for sent in &recorded[1..] {
        preserve::<api::ClusterOptions>(&sent["options"]);
        preserve::<api::SharedList>(&sent["shared"]);
        preserve::<api::alerts::AlertReceivers>(&sent["alerts"]);
        preserve::<api::FriendList>(&sent["friends"]);
        preserve::<api::FollowList>(&sent["follows"]);
        preserve::<api::PhotoList>(&sent["photos"]);
    }
    let [.., sent] = &recorded;
    preserve::<api::ShareList>(&sent["shares"]);
    preserve::<api::oidc::OidcSettings>(&sent["oidc"]);
    preserve::<api::Space>(&sent["space"]);
    preserve::<api::Whereabouts>(&sent["whereabouts"]);
}
