//! The timeline and `taken:` follow the dates in files, changes to objects, and the caller's rights.

use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User, eventually};

/// Both samples were taken at [`TAKEN`].
const JPEG: &[u8] = include_bytes!("../../parsers/src/media/samples/dated.jpg");
const MOV: &[u8] = include_bytes!("../../parsers/src/media/samples/dated.mov");
const TAKEN: &str = "2024-07-14T18:03:22";

async fn get(user: &User<'_>, path: &str) -> Value {
    user.request(&format!("GET {path}")).expect(200).await.json()
}

/// Uploads a file that was last modified in September 2001.
async fn upload(user: &User<'_>, path: &str, bytes: &[u8]) {
    let request = user.request(&format!("PUT objects/{path}")).header("x-oc-mtime", "1000000000");
    request.body(bytes.to_vec()).expect(201).await;
}

fn column<'a>(rows: &'a Value, field: &str) -> Vec<&'a str> {
    rows.as_array().unwrap().iter().map(|row| row[field].as_str().unwrap()).collect()
}

/// Waits until the user's timeline has these keys and all dates are read, and returns its files.
async fn wait_for_photos(user: &User<'_>, expected: &[&str]) -> Value {
    eventually(&format!("the photos {expected:?}"), async || {
        let before = get(user, "photos").await;
        let is_settled = column(&before["photos"], "key") == expected
            && get(user, "photos/months").await["pending"] == 0
            && get(user, "photos").await == before;
        is_settled.then(|| before["photos"].clone())
    })
    .await
}

#[tokio::test]
async fn files_are_listed_and_found_by_date_and_are_read_once() {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    daemon.put("box/oslo.txt", "not a photo").await;
    // The video's header is in its third block.
    let mut video = b"\0\x20\0\0mdat".to_vec();
    video.resize(2 << 20, 0);
    video.extend(MOV);
    upload(&admin, "box/trip/oslo.jpg", JPEG).await;
    upload(&admin, "box/clip.mov", &video).await;
    upload(&admin, "box/damaged.jpg", &JPEG[..30]).await;
    let photos = wait_for_photos(&admin, &["clip.mov", "trip/oslo.jpg", "damaged.jpg"]).await;
    assert_eq!(column(&photos, "taken"), [TAKEN, TAKEN, "2001-09-09T01:46:40"]);
    assert_eq!(column(&photos, "kind"), ["video", "photo", "photo"]);
    let months = json!([{ "month": "2024-07", "count": 2 }, { "month": "2001-09", "count": 1 }]);
    assert_eq!(get(&admin, "photos/months").await["months"], months);

    let first = get(&admin, "photos?month=2024-07&limit=1").await;
    let second = format!("photos?month=2024-07&after={}", first["next"].as_str().unwrap());
    for path in [second.as_str(), "photos?bucket=box&prefix=trip/"] {
        assert_eq!(get(&admin, path).await, json!({ "photos": [photos[1]], "next": null }));
    }
    let found = get(&admin, "search?q=oslo+taken:2024-07").await;
    assert_eq!(column(&found["hits"], "key"), ["trip/oslo.jpg"]);
    for query in ["month=2024", "after=x", "limit=0", "prefix=trip/", "bucket=box&prefix=trip"] {
        admin.request(&format!("GET photos?{query}")).expect(400).await;
    }
    admin.request("GET search?q=taken:july").expect(400).await;

    for (op, target) in [("copy", "copy.jpg"), ("move", "moved.jpg")] {
        let body = json!({ "op": op, "from": { "bucket": "box", "key": "trip/oslo.jpg" } });
        admin.request(&format!("POST objects/box/{target}")).json(&body).expect(200).await;
    }
    admin.request("DELETE objects/box/clip.mov").expect(200).await;
    assert!(!get(&admin, "photos").await.to_string().contains("clip.mov"));
    wait_for_photos(&admin, &["copy.jpg", "damaged.jpg"]).await;
    let metrics = daemon.admin("GET /metrics").expect(200).await.body;
    assert!(metrics.contains("shoal_photo_date_reads_total 3\n"), "{metrics}");
}

#[tokio::test]
async fn a_timeline_has_only_what_its_user_owns_or_was_given() {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let ann = daemon.restricted("ann").await;
    let bob = daemon.restricted("bob").await;
    ann.request("PUT buckets/album").expect(201).await;
    // The private copy stands for both in Ann's timeline, but must not hide the other from Bob.
    upload(&ann, "album/private.jpg", JPEG).await;
    upload(&ann, "album/trip/a.jpg", JPEG).await;
    upload(&ann, "album/trip/a.mov", MOV).await;
    upload(&ann, "album/undated.jpg", &JPEG[..30]).await;
    let photos = wait_for_photos(&ann, &["private.jpg", "undated.jpg"]).await;
    assert_eq!(get(&admin, "photos?bucket=album").await["photos"], photos);

    let share = json!({ "bucket": "album", "key": "trip/", "user": "bob", "access": "read" });
    let id = ann.request("POST file-grants").json(&share).expect(200).await.text("id");
    let shared = wait_for_photos(&bob, &["trip/a.jpg"]).await;
    for query in ["", "?bucket=album"] {
        assert_eq!(get(&bob, &format!("photos{query}")).await["photos"], shared);
        assert_eq!(get(&bob, &format!("photos/months{query}")).await["months"][0]["count"], 1);
    }
    for (method, expected) in [("PUT", json!([])), ("DELETE", shared)] {
        bob.request(&format!("{method} shared/{id}/hidden")).expect(204).await;
        assert_eq!(get(&bob, "photos").await["photos"], expected);
    }

    ann.request(&format!("DELETE file-grants/{id}")).expect(204).await;
    bob.request("GET photos?bucket=album").expect(404).await;
    for user in [&admin, &bob] {
        assert_eq!(get(user, "photos").await["photos"], json!([]));
        assert_eq!(get(user, "photos/months").await["months"], json!([]));
    }
}

#[tokio::test]
async fn the_name_dates_a_file_and_a_rename_changes_no_date() {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let keys = ["IMG-20190521-WA0007.jpg", "20990101.jpg", "IMG-20010909-WA0001.jpg"];
    for key in keys.iter().rev() {
        upload(&admin, &format!("box/{key}"), key.as_bytes()).await;
    }
    let dates = ["2019-05-21T00:00:00", "2001-09-09T01:46:40", "2001-09-09T01:46:40"];
    assert_eq!(column(&wait_for_photos(&admin, &keys).await, "taken"), dates);
    let body = json!({ "op": "move", "from": { "bucket": "box", "key": keys[0] } });
    admin.request("POST objects/box/beach.jpg").json(&body).expect(200).await;
    let photos = wait_for_photos(&admin, &["beach.jpg", keys[1], keys[2]]).await;
    assert_eq!(column(&photos, "taken"), dates);

    // Only a file time depends on the viewer's zone.
    let in_honolulu = get(&admin, "photos?utc_offset=-600").await;
    let evening = "2001-09-08T15:46:40";
    assert_eq!(column(&in_honolulu["photos"], "taken"), [dates[0], evening, evening]);
    admin.request("GET photos/months?utc_offset=1440").expect(400).await;
}
