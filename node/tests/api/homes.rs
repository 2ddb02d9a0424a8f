//! A home is created once, and is hidden from other unrestricted users in every API.

use serde_json::json;

use super::content_search::wait_for_hits;
use super::daemon::{Daemon, Expect, eventually};
use super::s3_client::S3;
use super::trash::{shoal, shoal_output};

#[tokio::test]
async fn a_command_that_creates_a_bucket_says_so_once() {
    let daemon = Daemon::start(&[]).await;
    let directory = tempfile::tempdir().unwrap();
    for name in ["a", "b", "c"] {
        std::fs::write(directory.path().join(name), name).unwrap();
    }
    let files = directory.path().display();
    let plain = "It keeps deleted files for";
    let home = "created your home home-admin, which only you and the administrators can read. \
                It keeps deleted files for 30 days; to change that, run `shoal bucket set home-admin ";
    for (line, notice) in [
        (
            format!("upload {files} --to shoal://notes/"),
            format!("created private bucket notes. {plain} 30 days. Search"),
        ),
        (format!("upload {files} --to notes/again/"), String::new()),
        ("bucket create box --keep-deleted 7d".to_owned(), format!("box. {plain} 7 days")),
        ("mkdir shoal://made/Folder".to_owned(), format!("made. {plain} 30 days")),
        ("home --create".to_owned(), home.to_owned()),
        ("home --create".to_owned(), String::new()),
        ("bucket rm home-admin".to_owned(), String::new()),
        (format!("upload {files} --to home-admin/"), home.to_owned()),
    ] {
        let (_, errors) = shoal_output(&daemon, &daemon.token, &line, 0).await;
        let expected = usize::from(!notice.is_empty());
        assert!(errors.lines().count() == expected && errors.contains(&notice), "{line}: {errors}");
        if let Some(command) = errors.split('`').nth(1) {
            shoal(&daemon, command.trim_start_matches("shoal "), 0).await;
        }
    }
    let ann = daemon.restricted("ann").await;
    let line = format!("sync --two-way {files} shoal://home-ann/Documents");
    let (_, errors) = shoal_output(&daemon, &ann.token, &line, 0).await;
    assert!(errors.contains("created your home home-ann"), "{errors}");

    shoal(&daemon, "bucket create home-cy", 0).await;
    shoal(&daemon, "user create cy", 0).await;
    shoal(&daemon, "bucket set home-cy --owner cy --private=false", 0).await;
    let token = shoal(&daemon, "key create --user cy", 0).await;
    let line = format!("upload {files} --to home-cy/private/");
    let (_, errors) = shoal_output(&daemon, token.trim(), &line, 0).await;
    assert!(errors.lines().count() == 1 && errors.contains("home-cy is not your home"), "{errors}");
}

#[tokio::test]
async fn the_name_of_a_home_belongs_to_its_user() {
    let daemon = Daemon::start(&[]).await;
    let (ann, bob) = (daemon.restricted("ann").await, daemon.restricted("bob").await);
    daemon.admin("PATCH /api/v1/users/bob").json(&json!({ "restricted": false })).expect(200).await;
    let written = daemon.admin("PUT /api/v1/objects/home-ann/a").body("a").expect(201).await;
    assert!(written.header("x-shoal-created-bucket").contains(r#""home_of":"ann""#));
    assert_eq!(ann.request("POST home").expect(200).await.text("bucket"), "home-ann");
    ann.request("GET objects/home-ann/a").expect(200).await;
    bob.request("GET objects/home-ann/a").expect(404).await;

    let refused = ann.request("PUT objects/home-admin/a").body("a").expect(403).await;
    assert!(refused.body.contains("your own home is home-ann"), "{}", refused.body);

    let create = bob.request("PUT buckets/home-bob").json(&json!({ "index_contents": false }));
    let bucket = create.expect(201).await.json();
    assert!(bucket["private"] == true && bucket["index_contents"] == false, "{bucket}");
    bob.request("PATCH buckets/home-bob").json(&json!({ "private": false })).expect(400).await;
}

#[tokio::test]
async fn each_remedy_for_a_bucket_that_only_looks_like_a_home_works() {
    let daemon = Daemon::start(&[]).await;
    let bob = daemon.restricted("bob").await;
    daemon.admin("PATCH /api/v1/users/bob").json(&json!({ "restricted": false })).expect(200).await;
    let remedy = async || {
        let status = daemon.admin("GET /api/v1/status").expect(200).await.json();
        let found = status["findings"].as_array().unwrap().iter().find(|it| it["check"] == "homes");
        found.map(|it| it["remedy"].as_str().unwrap().to_owned())
    };
    for (user, command, status) in [("cy", 1, 200), ("ann", 3, 404)] {
        let read = format!("GET objects/home-{user}/a");
        daemon.put(&format!("home-{user}/a"), "a").await;
        daemon.open(&format!("home-{user}")).await;
        let named = daemon.restricted(user).await;
        bob.request(&read).expect(200).await;
        let text = eventually("the finding", &remedy).await;
        shoal(&daemon, text.split('`').nth(command).unwrap().trim_start_matches("shoal "), 0).await;
        bob.request(&read).expect(404).await;
        named.request(&read).expect(status).await;
        if status == 404 {
            assert_eq!(remedy().await, Some(text), "the bucket still has the wrong owner");
            continue;
        }
        eventually("its end", async || remedy().await.is_none().then_some(())).await;
    }
}

#[tokio::test]
async fn the_everyday_commands_act_on_the_home() {
    let daemon = Daemon::start(&[]).await;
    let directory = tempfile::tempdir().unwrap();
    let photos = directory.path().join("Photos");
    std::fs::create_dir(&photos).unwrap();
    std::fs::write(photos.join("ski.txt"), "snow").unwrap();
    let run = async |line: &str, status| shoal(&daemon, line, status).await;
    run(&format!("backup {} --to home-admin/Backups", photos.display()), 0).await;
    daemon.put("home-admin/Backups2/ski.txt", "ice").await;
    for _ in 0..2 {
        run("mkdir home-admin/Backups/Empty", 0).await;
    }
    run("mkdir home-admin/Backups/Photos/ski.txt", 4).await;
    assert!(run("ls home-admin/Backups/", 0).await.contains("Empty/"));
    assert_eq!(run("du", 0).await, "7 B in 2 files  home-admin/\n");
    assert_eq!(run("du home-admin/Backups", 0).await, "4 B in 1 file  home-admin/Backups/\n");
    run("du home-admin/Missing", 3).await;

    wait_for_hits(&daemon, "snow", &["Backups/Photos/ski.txt"]).await;
    wait_for_hits(&daemon, "ice", &["Backups2/ski.txt"]).await;
    for folder in ["Backups", "Backups2"] {
        let found = run(&format!("search ski --in home-admin/{folder} --limit 1"), 0).await;
        assert!(found.contains(&format!("home-admin/{folder}/")), "{found}");
    }

    let removed = run("rm home-admin/Backups2/ski.txt home-admin/missing --json", 3).await;
    assert_eq!(serde_json::from_str::<Vec<serde_json::Value>>(&removed).unwrap().len(), 1);
    assert!(run("trash ls home-admin/Backups2/ski.txt", 0).await.contains("ski.txt"));
    run("trash empty", 2).await;
    assert!(run("trash ls", 0).await.contains("Backups2/ski.txt"));
    run("trash empty --yes", 0).await;
    assert_eq!(run("trash ls", 0).await, "");
    assert_eq!(run("cat home-admin/Backups/Photos/ski.txt", 0).await, "snow");

    assert!(run("user add bob", 0).await.contains("/#/invitation?secret="));
    assert!(run("user show bob", 0).await.contains("restricted"));
}

#[tokio::test]
async fn an_unrestricted_user_finds_no_trace_of_a_home() {
    let daemon = Daemon::start(&[]).await;
    let owner = daemon.restricted("annabel").await;
    let other = daemon.restricted("bob").await;
    daemon.admin("PATCH /api/v1/users/bob").json(&json!({ "restricted": false })).expect(200).await;
    assert!(owner.request("GET home").expect(200).await.json()["bucket"].is_null());
    let home = owner.request("POST home").expect(200).await.text("bucket");
    for line in ["POST home", "GET home"] {
        assert_eq!(owner.request(line).expect(200).await.text("bucket"), home);
    }
    let put = owner.request(&format!("PUT objects/{home}/diary.txt")).body("walrus");
    let cid = put.expect(201).await.text("cid");
    let acquire = json!({ "op": "acquire", "owner": "me", "ttl_ms": 3_600_000 });
    owner.request(&format!("POST locks/{home}/job")).json(&acquire).expect(200).await;
    daemon.put("open/a", "a").await;
    daemon.open("open").await;
    other.request("GET objects/open/a").expect(200).await;

    for word in ["walrus", "diary"] {
        wait_for_hits(&daemon, word, &["diary.txt"]).await;
        for (user, total) in [(&owner, 1), (&other, 0)] {
            let found = user.request(&format!("GET search?q={word}")).expect(200).await;
            assert_eq!(found.json()["total"], total);
        }
    }
    assert_eq!(other.request("GET indexing").expect(200).await.json()["indexed"], 0);
    for (listing, status) in [
        (other.request("GET buckets"), 200),
        (other.request("GET objects?owner=annabel"), 200),
        (other.request("GET locks"), 200),
        (S3::new(&daemon, "bob").await.request("GET /"), 200),
        (daemon.guest("PROPFIND /dav/").bearer_auth(&other.token).header("depth", "1"), 207),
    ] {
        let body = listing.expect(status).await.body;
        assert!(!body.contains(&home), "{body}");
    }
    for route in ["buckets", "objects", "trash", "changes", "zip"] {
        other.request(&format!("GET {route}/{home}")).expect(404).await;
    }
    other.request(&format!("GET content/{cid}")).expect(404).await;
}
