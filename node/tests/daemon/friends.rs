//! Links two real clusters with the CLI, and then browses, downloads and follows a folder.

use std::fs;
use std::io::{Read, Write};

use super::login::{Laptop, address, assert_fails};
use super::process::Daemon;

/// A cluster of one peer, and a client that is logged in to it.
struct Home {
    daemon: Daemon,
    laptop: Laptop,
}

impl Home {
    fn start() -> Self {
        let laptop = Laptop::new();
        let daemon = Daemon::start(laptop.home.path(), "true", &[]);
        daemon.retry("GET /readyz", "");
        laptop.log_in(&daemon, &format!("http://{}", address(&daemon)), 1);
        Self { daemon, laptop }
    }

    /// Runs a command that must succeed, and returns both of its outputs.
    #[track_caller]
    fn run(&self, line: &str) -> String {
        let output = self.laptop.run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    #[track_caller]
    fn fails(&self, line: &str, status: i32, message: &str) {
        assert_fails(&self.laptop.run(line), status, message);
    }

    fn wait_for(&self, line: &str, text: &str) {
        self.daemon.wait_until(&format!("{text} from `{line}`"), || {
            String::from_utf8_lossy(&self.laptop.run(line).stdout).contains(text)
        });
    }

    fn put(&self, name: &str, content: &str) {
        self.daemon.retry(&format!("PUT /api/v1/objects/{name}"), content);
    }

    fn invite(&self) -> String {
        self.laptop.retry(&self.daemon, "friend invite --as ben")
    }
}

/// Returns ann, who publishes `docs/trip/` to friends, and her friend ben.
fn linked() -> (Home, Home) {
    let (ann, ben) = (Home::start(), Home::start());
    ann.put("docs/trip/10:30/plan.txt", "plan");
    ann.put("docs/trip-costs.txt", "private");
    ann.run("share create docs/trip-costs.txt");
    assert!(ann.run("cluster config --audience friends").contains("Share links: 1."));
    ben.run(&format!("friend add {} --as ann", ann.invite()));
    assert!(ann.run("publish --folder docs/trip").contains("friends (ben)"));
    ben.wait_for("ls -r ann:docs", "plan.txt");
    (ann, ben)
}

#[test]
fn a_refused_ticket_changes_nothing_and_a_removed_friend_is_told() {
    let (ann, ben) = (Home::start(), Home::start());
    let revoked = ann.invite();
    let open = ann.laptop.json(&ann.daemon, "friend invites");
    ann.run(&format!("friend uninvite {}", open["invites"][0]["id"].as_str().unwrap()));
    ben.fails(&format!("friend add {revoked} --as ann"), 5, "");
    let for_a_peer = ann.laptop.retry(&ann.daemon, "cluster invite");
    ben.fails(&format!("friend add {for_a_peer} --as ann"), 2, "");
    let mut ticket = ann.invite();
    ann.fails(&format!("friend add {ticket} --as me"), 2, "its own friend");
    ben.fails(&format!("friend add {ticket} --as a:b"), 2, "a:b");
    assert!(ann.laptop.json(&ann.daemon, "friend ls")["friends"][0].is_null());

    ticket.insert(72, '\n');
    ben.run(&format!("friend add {ticket} --as ann"));
    ann.wait_for("doctor --json", "ben is connected directly");
    ben.run("friend rename ann anna");
    ben.fails("ls ann:", 3, "ann");
    assert!(ann.run("friend rm ben").contains("can still read"));
    ben.wait_for("doctor --json", "anna is refusing");
    ben.fails(&format!("friend add {ticket} --as anna"), 5, "");
}

#[test]
fn a_friends_folder_is_read_only_and_its_keys_stay_inside_the_download() {
    let (ann, ben) = linked();
    let local = |path: &str| ben.laptop.home.path().join(path);
    assert!(ben.run("ls ann:").contains("docs/"));
    assert!(!ben.run("ls ann:docs").contains("costs"));
    assert!(ann.run("ls docs/trip/10:30/").contains("plan.txt"));
    assert!(ben.run("cat ann:docs/trip/10:30/plan.txt").starts_with("plan"));
    ben.fails("download ann:docs/trip/10:30/plan", 3, "not a published file");
    for line in ["rm -r ann:docs", "cp -r ann:docs mine", "sync shoal://ann:docs out --delete"] {
        ben.fails(line, 2, "another cluster");
    }
    ben.laptop.retry(&ben.daemon, "download -r ann:docs/trip");
    assert_eq!(fs::read(local("trip/10:30/plan.txt")).unwrap(), b"plan");
    ben.fails("download -r ann:typo", 3, "not a published folder");

    // The gateway has now cached the friend's block.
    let listing = ben.laptop.json(&ben.daemon, "ls -r ann:docs");
    let cid = listing["objects"][0]["cid"].as_str().unwrap();
    let (mut stranger, mut status) = (ben.daemon.connect(), [0; 12]);
    write!(stranger, "GET /ipfs/{cid} HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    stranger.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 404");

    fs::write(local("trip/10:30/plan.txt"), "edited").unwrap();
    ann.put("docs/trip%2F..%2Fescaped", "x");
    ben.wait_for("ls -r ann:docs", "escaped");
    assert!(!ben.laptop.run("download -r ann:docs/trip").status.success());
    assert_eq!(fs::read(local("trip/10:30/plan.txt")).unwrap(), b"edited");
    assert!(!local("escaped").exists());

    ann.fails("unpublish --folder docs/tri", 3, "not a published folder");
    ann.run("unpublish --folder docs/trip");
    ben.daemon.wait_until("the withdrawal", || !ben.run("ls ann:").contains("docs/"));
}

#[test]
fn a_followed_folder_gets_later_files_and_search_names_both_holders() {
    let (ann, ben) = linked();
    let add = "follow add ann:docs/trip --to copies/ann --max-size 1";
    ben.fails(&format!("{add} --publish"), 4, "friends");
    ben.run(add);
    ben.wait_for("doctor --json", "--max-size SIZE");
    ben.run("follow set copies/ann --max-size 1MB");
    ann.put("docs/trip/later.txt", "added");
    ben.wait_for("cat copies/ann/later.txt", "added");
    ben.wait_for("follow ls --json", "up_to_date");
    ben.wait_for("search later --fold", "also ");
    assert_eq!(ben.laptop.retry(&ben.daemon, "search later").lines().count(), 2);
    ben.run("follow rm copies/ann/");
    assert_eq!(ben.run("cat copies/ann/10:30/plan.txt"), "plan");
}
