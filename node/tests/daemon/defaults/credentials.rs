//! Accounts get only what they were given, and credentials end with their source.

use std::fs;

use super::Home;

fn with_ann() -> Home {
    let home = Home::new();
    home.ok("user create ann");
    home.ok("user passwd ann <<< first secret");
    home.log_in("laptop", "ann", "first secret");
    home
}

fn saved_token(home: &Home, profile: &str) -> String {
    let text = fs::read_to_string(home.laptop.home.path().join(".config/shoal/profiles.toml"));
    let profiles: toml::Table = text.unwrap().parse().unwrap();
    profiles[profile]["token"].as_str().unwrap().to_owned()
}

#[test]
fn no_new_account_reads_a_new_bucket_or_a_cid_and_no_search_shows_a_home() {
    let home = with_ann();
    home.ok("upload file --to home-ann/diary --profile laptop");
    home.ok("upload file --to shoal://backups/file --profile laptop");
    let cid = home.json("stat backups/file")["cid"].as_str().unwrap().to_owned();
    for (user, option) in [("scanner", ""), ("wide", " --restricted=false")] {
        home.ok(&format!("user create {user}{option}"));
        let token = home.ok(&format!("key create --user {user}"));
        assert_eq!(home.status("/api/v1/objects/backups/file", &token), 404);
        home.ok("bucket set backups --private=false");
        let expected = if option.is_empty() { 404 } else { 200 };
        assert_eq!(home.status("/api/v1/objects/backups/file", &token), expected);
        assert_eq!(home.status(&format!("/api/v1/content/{cid}"), &token), 404);
        home.ok("bucket set backups --private");
    }
    home.daemon.wait_until("the index", || home.ok("search diary --all-homes").contains("diary"));
    assert_eq!(home.ok("search diary"), "");
    home.fails("user create ANN", "ann already exists");
    home.fails("user create ...", "only of dots");
}

#[test]
fn a_login_is_reused_and_ends_at_the_logout_but_its_keys_stay() {
    let home = with_ann();
    let login = saved_token(&home, "laptop");
    let key = home.ok("key create --profile laptop");
    home.log_in("laptop", "ann", "first secret");
    assert_eq!(saved_token(&home, "laptop"), login);
    home.ok("logout --profile laptop");
    assert_eq!([&login, &key].map(|token| home.status("/api/v1/whoami", token)), [401, 200]);

    home.log_in("laptop", "ann", "first secret");
    let replaced = saved_token(&home, "laptop");
    home.ok(&format!("login --profile laptop --token {key}"));
    home.ok("logout --profile laptop");
    assert_eq!([&replaced, &key].map(|token| home.status("/api/v1/whoami", token)), [401, 200]);
}

#[test]
fn a_stolen_password_leaves_nothing_after_a_change_and_a_reset() {
    let home = with_ann();
    home.log_in("thief", "ann", "first secret");
    let key = home.ok("key create --profile thief --label loot");
    home.says("user passwd --profile laptop <<< first secret\nsecond secret", true, "ended login");
    home.fails("ls --profile thief", "token");
    home.ok("ls --profile laptop");
    home.says("user passwd ann <<< third secret", true, "\"loot\"");
    assert_eq!(home.status("/api/v1/whoami", &key), 401);
    home.fails("ls --profile laptop", "token");
    assert_eq!(home.run("logout --profile laptop").stderr, b"");
}

#[test]
fn revoking_a_login_first_lists_what_ends_and_what_stays() {
    let home = Home::new();
    home.ok("user create copier");
    home.ok("user passwd admin <<< first secret");
    home.log_in("lost", "admin", "first secret");
    let own = home.ok("key create --profile lost --label script");
    let given = home.ok("key create --profile lost --user copier");
    home.ok("cluster invite --profile lost");
    let tokens = home.json("key ls");
    let login = tokens["tokens"].as_array().unwrap().iter().find(|it| it["login"] == true).unwrap();
    let revoke = format!("key revoke {}", login["id"].as_str().unwrap());
    for listed in ["\"script\" of admin", "join ticket", "of copier was made with it, and stays"] {
        home.says(&format!("{revoke} --dry-run"), true, listed);
    }
    home.ok("ls --profile lost");
    home.ok(&revoke);
    assert_eq!([&own, &given].map(|token| home.status("/api/v1/whoami", token)), [401, 200]);
}

#[test]
fn a_rotated_admin_token_leaves_what_it_made() {
    let home = Home::new();
    let next = home.ok("key create");
    let first = home.json("key ls")["tokens"][0]["id"].as_str().unwrap().to_owned();
    home.ok(&format!("key revoke {first}"));
    assert_eq!(home.status("/api/v1/users", &next), 200);
    assert!(!home.daemon.output().contains(&home.daemon.token()));
}

#[test]
fn the_link_of_a_disabled_user_ends_at_their_handover() {
    let home = with_ann();
    home.ok("upload file --to home-ann/open/file --profile laptop");
    let link = home.ok("share create home-ann/open/ --profile laptop");
    assert_eq!(home.status(&link, ""), 200);
    home.ok("user disable ann");
    home.ok("user rm ann --to admin");
    assert_eq!(home.status(&link, ""), 404);
}

#[test]
fn a_secret_stays_with_its_server_and_a_provider_needs_a_choice() {
    let home = Home::new();
    home.ok("cluster config --url http://127.0.0.1:1");
    let configure = "oidc configure --issuer https://127.0.0.1:1 --client-id shoal --public-client";
    home.fails(configure, "--no-required-group");
    let hook = r#"{"name": "hook", "url": "http://127.0.0.1:1/a", "authorization": "Bearer x"}"#;
    home.daemon.retry("POST /api/v1/webhooks", hook);
    home.ok("webhook set hook --url http://127.0.0.1:1/b");
    home.fails("webhook set hook --url http://127.0.0.1:2/b", "for another server");
}
