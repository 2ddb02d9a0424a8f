//! The folders `Home` and `Shared`.

use serde_json::json;

use super::Drive;
use crate::api::daemon::{Daemon, Expect};
use crate::api::file_grants::{owner, share};

#[tokio::test]
async fn a_shared_folder_works_under_its_name_and_follows_a_move() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let giver = Drive { daemon: &daemon, user: "ann", secret: &ann.token };
    let drive = Drive { daemon: &daemon, user: "bob", secret: &bob.token };
    share(&ann, "box/all/trip/", "bob", "read").await;
    assert_eq!(drive.list("").await, ["Shared/"]);
    assert_eq!(drive.list("Shared").await, ["Shared/trip/"]);
    assert_eq!(drive.list("Shared/trip").await, ["Shared/trip/a.txt"]);
    drive.put("Shared/trip/a.txt", "x").expect(403).await;
    drive.request("PROPFIND box/all/").header("depth", "1").expect(403).await;
    let space = drive.properties("Shared/trip", "<quota-used-bytes/>").await;
    assert_eq!(space.elements("D:quota-used-bytes"), ["0"]);

    let id = share(&ann, "box/all/trip/", "bob", "write").await;
    bob.request(&format!("PUT shared/{id}/hidden")).expect(204).await;
    assert!(drive.list("Shared").await.is_empty());
    bob.request(&format!("DELETE shared/{id}/hidden")).expect(204).await;
    let lock = drive.lock("Shared/trip/a.txt").expect(200).await;
    assert!(lock.elements("D:href").contains(&"/dav/Shared/trip/a.txt"));
    giver.put("box/all/trip/a.txt", "x").expect(423).await;
    let token = format!("</dav/Shared/trip/a.txt> ({})", lock.header("lock-token"));
    let backup = drive.transfer("MOVE Shared/trip/a.txt", "Shared/trip/a.txt~");
    backup.header("if", token).expect(201).await;
    drive.put("Shared/trip/a.txt", "saved").expect(201).await;
    drive.request("DELETE Shared/trip/a.txt~").expect(204).await;
    drive.request("MKCOL Shared/trip/day").expect(201).await;
    drive.transfer("MOVE Shared/trip/day", "Shared/trip/night").expect(201).await;

    drive.request("MKCOL Shared/trip").expect(405).await;
    for line in ["DELETE Shared", "DELETE Shared/trip", "MKCOL Shared/new", "PUT Shared/a.tmp"] {
        drive.request(line).expect(403).await;
    }
    drive.transfer("MOVE Shared/trip/a.txt", "box/all/a.txt").expect(403).await;

    giver.transfer("MOVE box/all/trip", "box/%C3%A9").expect(201).await;
    drive.request("PROPFIND Shared/trip").header("depth", "1").expect(404).await;
    let members = ["Shared/e%CC%81/a.txt", "Shared/e%CC%81/night/"];
    assert_eq!(drive.list("Shared/e%CC%81").await, members);
    assert_eq!(drive.get(members[0]).await, "saved");
    ann.request(&format!("DELETE file-grants/{id}")).expect(204).await;
    drive.request("PROPFIND Shared/%C3%A9").header("depth", "1").expect(404).await;
}

#[tokio::test]
async fn an_editor_saves_a_shared_file_through_drafts_in_the_home() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let drive = Drive { daemon: &daemon, user: "bob", secret: &bob.token };
    share(&ann, "box/plan.txt", "bob", "write").await;
    drive.put("Shared/plan.txt", "in place").expect(204).await;
    drive.put("Shared/new.tmp", "").expect(403).await;
    drive.request("GET Home/").expect(404).await;
    let home = bob.request("POST home").expect(200).await.text("bucket");
    assert_eq!(drive.list("").await, ["Home/", "Shared/"]);
    drive.request("DELETE Home").expect(403).await;

    drive.put("Shared/new.tmp", "by renames").expect(201).await;
    assert_eq!(drive.list("Shared").await, ["Shared/new.tmp", "Shared/plan.txt"]);
    let finish =
        || drive.transfer("MOVE Shared/new.tmp", "Shared/plan.txt").header("overwrite", "F");
    finish().expect(412).await;
    let lock = drive.lock("Shared/plan.txt").expect(200).await;
    let backup = drive.transfer("MOVE Shared/plan.txt", "Shared/old.tmp");
    backup.header("if", format!("({})", lock.header("lock-token"))).expect(201).await;
    assert_eq!(ann.request("GET objects/box/plan.txt").expect(200).await.body, "in place");
    finish().expect(204).await;
    drive.request("DELETE Shared/old.tmp").expect(204).await;
    assert_eq!(drive.get("Shared/plan.txt").await, "by renames");
    let history = ann.request("GET versions/box/plan.txt").expect(200).await.json();
    assert_eq!(history["versions"].as_array().unwrap().len(), 3);

    drive.put("Shared/notes.txt", "").expect(403).await;
    drive.request("GET Shared/plan.txt/-secret.txt").expect(404).await;
    drive.transfer("MOVE Shared/plan.txt", "Home/mine.txt").expect(403).await;
    drive.transfer("COPY Shared/plan.txt", "Home/mine.txt").expect(201).await;
    assert_eq!(drive.list("Home").await, ["Home/mine.txt"]);
    assert_eq!(drive.get(&format!("{home}/mine.txt")).await, "by renames");

    let quota = daemon.admin("PATCH /api/v1/users/ann/quota");
    quota.json(&json!({ "quota_bytes": 4321 })).expect(200).await;
    let refused = drive.put("Shared/plan.txt", &"x".repeat(50_000)).expect(507).await;
    assert!(!refused.text("detail").contains("4321"), "{}", refused.body);
}

#[tokio::test]
async fn a_folder_does_not_take_over_the_shares_of_one_that_it_replaces() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let giver = Drive { daemon: &daemon, user: "ann", secret: &ann.token };
    let drive = Drive { daemon: &daemon, user: "bob", secret: &bob.token };
    share(&ann, "box/all/trip/", "bob", "read").await;
    for folder in ["box/diary", "box/linked", "box/link"] {
        giver.request(&format!("MKCOL {folder}")).expect(201).await;
    }
    giver.put("box/diary/monday", "secret").expect(201).await;
    let link = json!({ "bucket": "box", "key": "linked/" });
    ann.request("POST shares").json(&link).expect(201).await;
    for line in ["MOVE box/diary", "COPY box/diary"] {
        for target in ["box/all/trip", "box/all", "box/linked"] {
            giver.transfer(line, target).expect(409).await;
        }
    }
    assert_eq!(drive.list("Shared/trip").await, ["Shared/trip/a.txt"]);
    giver.transfer("COPY box/diary", "box/link").expect(204).await;

    giver.request("DELETE box/all/trip").expect(204).await;
    giver.transfer("MOVE box/diary", "box/all/trip").expect(201).await;
    drive.request("GET Shared/trip/monday").expect(404).await;
}

#[tokio::test]
async fn a_folder_in_a_desktops_trash_is_not_shared_until_it_returns() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let giver = Drive { daemon: &daemon, user: "ann", secret: &ann.token };
    share(&ann, "box/all/trip/", "bob", "write").await;
    let mut links = Vec::new();
    for body in [
        json!({ "bucket": "box", "key": "all/trip/" }),
        json!({ "bucket": "box", "key": "all/trip/a.txt" }),
        json!({ "bucket": "box", "key": "all/trip/", "upload": {} }),
    ] {
        links.push(ann.request("POST shares").json(&body).expect(201).await.text("path"));
    }
    giver.request("MKCOL box/.Trash-1000").expect(201).await;
    for (from, to, status, state) in [
        ("box/all", "box/.Trash-1000/all", 404, "missing"),
        ("box/.Trash-1000/all", "box/all", 200, "active"),
    ] {
        giver.transfer(&format!("MOVE {from}"), to).expect(201).await;
        bob.request(&format!("GET objects/{to}/trip/a.txt")).expect(status).await;
        let listed = ann.request("GET shares").expect(200).await.json();
        for (rank, link) in links.iter().enumerate() {
            daemon.guest(&format!("GET {link}")).expect(status).await;
            assert_eq!(listed["shares"][rank]["state"], state);
        }
    }
    bob.request("PUT objects/box/all/trip/new.txt").body("x").expect(201).await;
}
