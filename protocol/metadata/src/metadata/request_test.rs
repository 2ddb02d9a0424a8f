//! Tests that request ids are scoped to one user and one change.

use std::collections::BTreeSet;

use super::testing::{object, root, upload, user};
use super::{Actor, ContentType, Op, Precondition, RequestId, RequestParams, Tags};

/// Golden ids for each kind of request. Peers of different builds must derive the same ones.
const GOLDEN: [&str; 4] = [
    "6d38c968b8b1d9ae03b34600c3348018",
    "53607b765d744fdf732b4e5006d59148",
    "4e9548033329b49ce0114adde530411a",
    "47372b64bf39d4cb741da19fa41292ea",
];

#[test]
fn request_ids_are_scoped_to_user_and_change() {
    let one = object("docs", "a");
    let other = object("docs", "b");
    let any = Precondition::default();
    let new = Precondition::absent();
    let (plain, text) = (ContentType::default(), ContentType::new("text/plain").unwrap());
    let tags = Tags::default();
    let delete = |name: &super::ObjectName| Op::Delete {
        bucket: name.bucket.clone(),
        key: name.key.clone(),
        precondition: any.clone(),
    };
    let first = delete(&one);
    let second = delete(&other);
    let put = |name, content_type, public, precondition| RequestParams::Put {
        name,
        content_type,
        tags: &tags,
        public,
        precondition,
    };
    let edit = |name, offset, precondition, attempt| RequestParams::Edit {
        name,
        offset,
        precondition,
        attempt,
    };
    let params = [
        RequestParams::Change(&first),
        put(&one, &plain, false, &any),
        edit(&one, None, &any, 0),
        RequestParams::Pin { root: root(1) },
        RequestParams::Change(&second),
        put(&other, &plain, false, &any),
        put(&one, &text, false, &any),
        put(&one, &plain, true, &any),
        put(&one, &plain, false, &new),
        edit(&other, None, &any, 0),
        edit(&one, Some(0), &any, 0),
        edit(&one, Some(1), &any, 0),
        edit(&one, None, &new, 0),
        edit(&one, None, &any, 1),
        RequestParams::Pin { root: root(2) },
    ];
    let mut seen = BTreeSet::new();
    for client in [RequestId([1; 16]), RequestId([2; 16])] {
        for actor in [Actor::System, Actor::User(user("ann")), Actor::User(user("bob"))] {
            for params in &params {
                let id = client.to(&actor, params).unwrap();
                assert!(seen.insert(id), "{client:?} of {actor:?} for {params:?} is taken");
                assert_eq!(client.to(&actor, params).unwrap(), id);
                // Another token of the same user gives the same id.
                if let Actor::User(user) = &actor {
                    let bearer = Actor::Bearer { user: user.clone(), token: 7 };
                    assert_eq!(client.to(&bearer, params).unwrap(), id);
                }
            }
        }
    }
    let ann = Actor::User(user("ann"));
    let ids = params.iter().take(4).map(|params| RequestId([1; 16]).to(&ann, params).unwrap());
    assert_eq!(ids.map(|id| format!("{id:?}")).collect::<Vec<_>>(), GOLDEN);
}

#[test]
fn the_committed_content_is_part_of_the_request_id() {
    let ann = Actor::User(user("ann"));
    let id = |number| {
        let op =
            super::testing::put(&object("docs", "a"), upload(1, number), Precondition::default());
        RequestId([1; 16]).to(&ann, &RequestParams::Change(&op)).unwrap()
    };
    assert_ne!(id(1), id(2));
}
