//! `shoald setup --user`: creating and joining a cluster, repeated and interrupted runs, and bad input.

mod administration;
mod dying_disk;
mod home;
mod replace_disk;

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;

use protocol_api::certificate_fingerprint;
use protocol_base::WallTime;
use protocol_base::invite::Ticket;
use serde_json::json;

use super::blocks_dir::tree;
use super::login::Laptop;
use home::{CONFIG, Home, LOG};

const FOUND: &[&str] = &["--cluster", "home"];
const CLUSTER_ID: &str = "data/shoal/cluster-id";

fn founder() -> Home {
    let home = Home::new();
    home.set_up(FOUND);
    home
}

fn secret(output: &str) -> Option<&str> {
    output.split_once("/#/invitation?secret=")?.1.lines().next()
}

#[test]
fn the_founder_invites_the_administrator_until_there_is_a_password() {
    let home = Home::new();
    let first = home.set_up(&["--cluster", "home", "--no-service"]);
    let url = format!("https://{}", home.http);
    let login = format!("shoal login '{url}/#ca={}'", certificate_fingerprint(&home.root()));
    let trust = format!("http://{}/trust", home.http);
    for expected in [login.as_str(), trust.as_str(), "█ ▄▄▄▄▄ █", "@reboot"] {
        assert!(first.contains(expected), "{expected}: {first}");
    }
    assert_eq!(home.json("GET /api/v1/cluster/options", "")["url"], url);
    assert_eq!(home.path(CONFIG).metadata().unwrap().mode() & 0o777, 0o600);

    let files = tree(&home.path("config"));
    let pid = home.pid().unwrap();
    let second = home.set_up(FOUND);
    assert_ne!(secret(&first), secret(&second));
    let accept = json!({ "secret": secret(&second), "password": "a long walk by the sea" });
    home.request("POST /api/v1/invitation/accept", &accept.to_string());
    let laptop = Laptop::new();
    let password = laptop.home.path().join("password");
    fs::write(&password, "a long walk by the sea").unwrap();
    let line = format!("{} --user admin", login.replace('\'', "").trim_start_matches("shoal "));
    let output = laptop.command(&line).stdin(File::open(password).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(laptop.run("home").stdout, b"home-admin\n");
    home.request("PATCH /api/v1/cluster/options", r#"{"url": "https://files.example"}"#);
    let third = home.set_up(&[]);
    assert!(secret(&third).is_none() && third.contains("at https://files.example"), "{third}");
    assert_eq!(tree(&home.path("config")), files);
    assert_eq!(home.pid(), Some(pid));
    for private in [secret(&second).unwrap(), home.read("data/shoal/admin-token").trim()] {
        assert!(!home.read(LOG).contains(private));
    }
}

#[test]
fn the_link_is_not_printed_to_the_journal() {
    let home = Home::new();
    let journal = File::create(home.path("journal")).unwrap();
    let metadata = journal.metadata().unwrap();
    let mut command = home.command(FOUND);
    command.env("JOURNAL_STREAM", format!("{}:{}", metadata.dev(), metadata.ino()));
    assert!(command.stdout(journal).status().unwrap().success());
    assert_eq!(secret(&home.read("journal")), None);
    assert!(secret(&home.set_up(&[])).is_some());
}

#[test]
fn a_dry_run_prints_the_plan_and_changes_nothing() {
    let home = Home::new();
    let template = "# My notes\nprint-admin-token = false\n";
    home.write(CONFIG, template);
    let flags = ["--dry-run", "--cluster=home", "--blocks-dir=my disk"];
    let before = tree(&home.path(""));
    let output = home.set_up(&flags);
    assert_eq!(tree(&home.path("")), before);
    let (plan, _) = output.split_once("This was a dry run").unwrap();
    assert!(plan.contains(&format!("blocks-dir = [{:?}]", home.path("my disk"))), "{plan}");
    assert!(home.set_up(&flags[1..]).starts_with(plan));
    assert_eq!(home.read(&format!("{CONFIG}.orig")), template);
}

#[test]
fn a_refused_join_is_retried_with_a_fresh_ticket_and_never_creates_a_cluster() {
    let founder = founder();
    let text = founder.ticket();
    let ticket = Ticket::from_text(&text).unwrap();
    let expired = Ticket { expires: WallTime::from_unix_millis(1), ..ticket.clone() }.to_text();
    let unknown = Ticket { secret: [0; 32], ..ticket }.to_text();
    let home = Home::new();
    home.assert_refused(&["--join", &expired], "the ticket expired");
    home.assert_refused(&["--join", &text[..60]], "damaged or incomplete");
    home.assert_refused(&["--join", &text, "--cluster=home"], "either --cluster or --join");

    // The daemon's own error is the indented line.
    home.assert_fails(&["--join", &unknown], "\n  shoald: ");
    home.assert_fails(&["--no-service"], "\n  shoald: ");
    let error = String::from_utf8(home.command(&[]).output().unwrap().stderr).unwrap();
    assert!(error.contains("\n  shoald: ") && !error.contains(" INFO "), "{error}");
    home.assert_refused(FOUND, "cannot create one");
    assert!(!home.path(CLUSTER_ID).exists());

    let output = home.set_up(&["--join", &text, "--witness"]);
    assert!(!output.contains("--wait-for-zones"), "{output}");
    assert!(home.read(CONFIG).contains("witness = true"));
    let fingerprint = certificate_fingerprint(&founder.root());
    let login = format!("shoal login 'https://{}/#ca={fingerprint}'", home.http);
    assert!(output.contains(&login), "{output}");
    assert!(!output.contains(&text) && secret(&output).is_none(), "{output}");
    assert_eq!(home.read(CLUSTER_ID), founder.read(CLUSTER_ID));
    let pid = home.pid().unwrap();
    assert!(home.set_up(&["--join", &expired]).contains(&login));
    assert_eq!(home.pid(), Some(pid));
}

#[test]
fn an_unencrypted_machine_does_not_join_an_encrypted_cluster_unnoticed() {
    let [founder, home] = [Home::new(), Home::new()];
    for machine in [&founder, &home] {
        machine.write("key", &"0123456789abcdef".repeat(4));
    }
    let key = "--encryption-key-file=key";
    founder.set_up(&["--cluster=home", key]);
    let mut lift = founder.shoal("cluster config --require-encryption false");
    administration::expect(&mut lift, 0, "");
    let ticket = founder.ticket();
    assert!(!home.set_up(&["--join", &ticket, key, "--dry-run"]).contains("unencrypted"));
    let output = home.set_up(&["--join", &ticket, "--name=shed"]);
    assert!(output.contains("will store its copies unencrypted"), "{output}");

    let laptop = Laptop::new();
    let link = format!("https://{}/#ca={}", founder.http, certificate_fingerprint(&founder.root()));
    let token = founder.read("data/shoal/admin-token");
    assert!(laptop.run(&format!("login {link} --token {}", token.trim())).status.success());
    // A peer reuses its status for a second, and a join can take less.
    administration::expect(&mut laptop.command("doctor --json"), 0, "unencrypted on shed");
    let line = String::from_utf8(laptop.run("cluster invite").stderr).unwrap();
    assert!(line.contains("--encryption-key-file KEY_FILE"), "{line}");
}

#[test]
fn a_second_ticket_is_refused_with_the_steps_to_join_afresh() {
    let founder = founder();
    let home = Home::new();
    let output = home.set_up(&["--join", &founder.ticket(), "--blocks-dir=disk", "--zone=barn"]);
    assert!(output.contains("shoal cluster config --wait-for-zones false"), "{output}");
    home.kill();
    let ticket = founder.ticket();
    let flags = ["--join", &ticket, "--blocks-dir=disk", "--name=second"];
    home.assert_refused(&flags, "the ticket was not used");
    let names = [CONFIG, "data/shoal", "disk"];
    for name in names {
        home.assert_refused(&flags, &format!(" {}\n", home.path(name).display()));
    }
    for name in names {
        fs::rename(home.path(name), home.path(&format!("{name}.old"))).unwrap();
    }
    home.set_up(&flags);
    assert_eq!(home.read(CLUSTER_ID), founder.read(CLUSTER_ID));
}

#[test]
#[ignore = "needs script"]
fn an_invalid_answer_repeats_the_question() {
    let output = Home::new().answer(&["--dry-run", "--blocks-dir=disk"], "Our House\n\nhouse\n");
    assert_eq!(output.matches("Name of a new cluster").count(), 3, "{output}");
    assert!(output.contains("not a valid cluster name"), "{output}");
    assert!(output.contains(r#"cluster = "house""#), "{output}");
}

#[test]
fn founding_continues_after_an_interruption_at_each_step() {
    for actions in 1.. {
        let home = Home::new();
        home.fail_to_write(FOUND, CONFIG);
        home.fail_to_write(FOUND, "config/systemd/user/shoald.service");
        if !home.interrupt(FOUND, actions) {
            assert!(actions > 4);
            break;
        }
        assert!(secret(&home.set_up(FOUND)).is_some());
        assert!(home.path("enabled").exists() && home.path("lingering").exists());
    }
}

#[test]
fn an_interrupted_join_continues_without_its_flags() {
    let founder = founder();
    let ticket = founder.ticket();
    let flags = ["--join", &ticket, "--witness"];
    let home = Home::new();
    home.fail_to_write(&flags, CONFIG);
    home.assert_refused(&["--yes"], "give --cluster NAME");
    home.fail_to_write(&flags, "config/systemd/user/shoald.service");
    assert!(home.interrupt(&[], 4));
    home.kill();
    home.set_up(&[]);
    assert_eq!(home.read(CLUSTER_ID), founder.read(CLUSTER_ID));
    assert!(home.read(CONFIG).contains("witness = true"));
}

#[test]
fn an_edited_configuration_is_used_as_it_is() {
    let home = Home::new();
    let edited = format!(
        "\u{feff}# Mine\r\ncluster = 'home'\r\ncapacity = '1GB' # small\r\nhttp = '{}'\r\n\
         s3 = 'off'\r\nlisten = '/ip4/127.0.0.1/tcp/0'\r\nprivate-metrics = true",
        home.http
    );
    home.write(CONFIG, &edited);
    home.assert_refused(&["--capacity=2GB"], r#"capacity is "1GB", but you asked for "2GB""#);
    home.assert_refused(&["--zone=attic"], "zone is not set");
    home.assert_refused(&["--cluster=work"], r#"cluster is "home""#);
    let output = home.set_up(&["--capacity=1000MB"]);
    assert!(output.contains(&format!("http://{}/#/invitation", home.http)), "{output}");
    assert_eq!(home.read(CONFIG), edited);
}

#[test]
fn an_empty_data_directory_founds_a_cluster_only_on_request() {
    let home = founder();
    let cluster = home.read(CLUSTER_ID);
    home.kill();
    fs::rename(home.path("data/shoal"), home.path("unmounted")).unwrap();
    fs::create_dir(home.path("data/shoal")).unwrap();
    let start = home.shoald().arg("--config").arg(home.path(CONFIG)).output().unwrap();
    assert!(String::from_utf8_lossy(&start.stderr).contains("Mount its disk"), "{start:?}");
    home.assert_refused(&[], "Mount its disk");
    home.set_up(FOUND);
    assert_ne!(home.read(CLUSTER_ID), cluster);
}

#[test]
fn existing_data_keeps_its_cluster() {
    let other = founder();
    let home = founder();
    let cluster = home.read(CLUSTER_ID);
    home.assert_fails(&["--no-service"], "another daemon uses");
    home.kill();
    fs::remove_file(home.path(CONFIG)).unwrap();
    home.assert_refused(&["--join", &other.ticket()], "the ticket was not used");
    home.assert_refused(&["--cluster=work"], "already holds a peer");
    home.assert_refused(&["--blocks-dir=disk"], "keeps its segments in");
    home.set_up(&[]);
    assert_eq!(home.read(CLUSTER_ID), cluster);
}

#[test]
fn bad_input_changes_nothing() {
    let home = Home::new();
    home.write("photos/cat.jpg", "cat");
    home.assert_refused(&["--cluster=my home"], "not a valid cluster name");
    for (flag, reason) in [
        ("--witness", "a witness cannot create"),
        ("--capacity=lots", "is not a size"),
        ("--port=70000", "--port"),
        ("--port=8443", "either --port or --http"),
        ("--blocks-dir=photos", "is not empty"),
        ("--blocks-dir=photos/cat.jpg", "not a directory"),
        ("--blocks-dir=absent/shoal", "does not exist"),
        ("--blocks-dir=disk,./disk", "listed twice"),
        ("--blocks-dir=data", "must not contain each other"),
        ("--encryption-key-file=photos/cat.jpg", "as an encryption key"),
        ("--config=other.toml", "omit --config"),
    ] {
        home.assert_refused(&["--cluster=home", flag], reason);
    }
    let _taken = TcpListener::bind(home.http).unwrap();
    home.assert_refused(FOUND, "cannot listen on");
    home.write(CONFIG, "zone = attic");
    home.assert_refused(FOUND, "invalid TOML on line 1");
}
