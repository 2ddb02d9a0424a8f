//! Today's JSON types and the released ones read each other's output.
//!
//! `vectors/api-format-4.json` holds responses of the release 8438703e, `api-format-5.json` those
//! of 6d156bdb, and `api-format-6.json` those of 0d563018.

use protocol::api as released;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Parses a document as a `T`, and returns what that type writes.
fn rewrite<T: Serialize + DeserializeOwned>(document: &Value) -> Value {
    let name = std::any::type_name::<T>();
    json!(T::deserialize(document).expect(name))
}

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

/// Checks that a `T` reads a document and loses nothing. Returns what it writes.
fn preserve<T: Serialize + DeserializeOwned>(document: &Value) -> Value {
    let output = rewrite::<T>(document);
    assert!(contains(&output, document), "{document} became {output}");
    output
}

/// Passes a document from today's type to each released one, and back.
macro_rules! exchange {
    ($document:expr, $current:ident: $($released:ident),+) => {
        let output = preserve::<protocol_api::$current>(&$document);
        $(preserve::<protocol_api::$current>(&rewrite::<released::$released>(&output));)+
    };
}

/// Checks the responses that every release has, and returns all of them.
fn exchange_responses(vectors: &str) -> Value {
    let sent: Value = serde_json::from_str(vectors).unwrap();
    exchange!(sent["buckets"], Buckets: Buckets, BucketList, BucketInfoList);
    exchange!(sent["objects"], Listing: Listing, ObjectList, ObjectInfoList);
    exchange!(sent["versions"], Versions: Versions, VersionInfoList);
    exchange!(sent["changes"], ChangeList: ChangeList);
    exchange!(sent["search"], SearchPage: Found);
    exchange!(sent["users"], Users: Users, UserList, AccountList);
    exchange!(sent["secret"], Secret: Secret, SecretDetails);
    exchange!(sent["tokens"], Tokens: Tokens, TokenList);
    exchange!(sent["session"], Session: Session, SessionDetails);
    exchange!(sent["sessions"], BrowserSessions: BrowserSessions);
    exchange!(sent["status"], Status: Status, StatusReport);
    sent
}

/// Also checks the responses that every release since format 5 has.
fn exchange_level_5_responses(vectors: &str) -> Value {
    let sent = exchange_responses(vectors);
    preserve::<protocol_api::ClusterOptions>(&sent["options"]);
    preserve::<protocol_api::SharedList>(&sent["shared"]);
    preserve::<protocol_api::alerts::AlertReceivers>(&sent["alerts"]);
    preserve::<protocol_api::FriendList>(&sent["friends"]);
    preserve::<protocol_api::FollowList>(&sent["follows"]);
    preserve::<protocol_api::PhotoList>(&sent["photos"]);
    sent
}

#[test]
fn responses_are_compatible_in_both_directions() {
    exchange_responses(include_str!("vectors/api-format-4.json"));
    exchange_level_5_responses(include_str!("vectors/api-format-5.json"));
    let sent = exchange_level_5_responses(include_str!("vectors/api-format-6.json"));
    exchange!(sent["shares"], ShareList: ShareList);
    preserve::<protocol_api::oidc::OidcSettings>(&sent["oidc"]);
    preserve::<protocol_api::Space>(&sent["space"]);
    preserve::<protocol_api::Whereabouts>(&sent["whereabouts"]);
    let group = json!({ "name": "club", "created": "", "member_count": 1, "members": ["ann"] });
    exchange!(group, Group: Group, GroupDetails);
    exchange!(json!({ "zone": "attic", "capacity": 1 }), SetPeer: SetPeer);
    let grant = json!({ "bucket": "docs", "user": "ann", "access": "read", "unrestricted": true });
    exchange!(grant, Grant: Grant, GrantDetails);
    let link = json!({
        "id": "7", "kind": "file", "bucket": "docs", "key": "a", "creator": "ann", "label": "",
        "created": "", "password": false, "state": "active",
    });
    exchange!(json!({ "shares": [link] }), ShareList: ShareList);
}

#[test]
fn requests_without_new_fields_are_compatible_in_both_directions() {
    let limits =
        json!({ "owner": "ann", "keep_versions": 1, "quota_bytes": 2, "quota_objects": 3 });
    exchange!(limits, BucketUpdate: SetBucket, BucketRequest);
    exchange!(json!({ "class": "2+1", "keep_deleted_ms": 4 }), BucketUpdate: BucketRequest);
    exchange!(json!({ "name": "ann", "admin": true }), NewUser: CreateUser);
    exchange!(json!({ "user": "ann", "label": "laptop" }), NewToken: CreateToken);
    exchange!(json!({ "token": "secret" }), SignIn: CreateSession);
    exchange!(json!({ "bucket": "docs", "key": "a" }), CreateShare: CreateShare);
}

#[test]
fn an_older_peer_refuses_a_request_for_a_fixed_link() {
    let request = protocol_api::CreateShare { fixed: true, ..Default::default() };
    let error = serde_json::from_value::<released::CreateShare>(json!(request)).unwrap_err();
    assert!(error.to_string().contains("unknown field `fixed`"), "{error}");
}
