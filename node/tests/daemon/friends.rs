//! Links two real clusters with the CLI, and then browses, downloads and follows a folder.

use std::fs;
use std::io::{Read, Write};

use protocol_base::WallTime;
use protocol_base::invite::{Ticket, secret_hash};

use super::login::{Laptop, address, assert_fails};
use super::process::Daemon;

/// A cluster of one peer, and a client that is logged in to it.
pub(super) struct Home {
    pub(super) daemon: Daemon,
    pub(super) laptop: Laptop,
}

impl Home {
    pub(super) fn start() -> Self {
        Self::after("true", &[])
    }

    /// Starts the daemon after the shell command `setup`.
    pub(super) fn after(setup: &str, flags: &[&str]) -> Self {
        let laptop = Laptop::new();
        let daemon = Daemon::start(laptop.home.path(), setup, flags);
        daemon.retry("GET /readyz", "");
        laptop.log_in(&daemon, &format!("http://{}", address(&daemon)), 1);
        Self { daemon, laptop }
    }

    /// Runs a command that must succeed, and returns both of its outputs.
    #[track_caller]
    pub(super) fn run(&self, line: &str) -> String {
        let output = self.laptop.run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    #[track_caller]
    pub(super) fn fails(&self, line: &str, status: i32, message: &str) {
        assert_fails(&self.laptop.run(line), status, message);
    }

    fn wait_for(&self, line: &str, text: &str) {
        self.daemon.wait_until(&format!("{text} from `{line}`"), || {
            String::from_utf8_lossy(&self.laptop.run(line).stdout).contains(text)
        });
    }

    pub(super) fn put(&self, name: &str, content: &str) {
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
    ann.daemon.open_to_everyone();
    assert!(ann.run("friend rm ben").contains("can still read"));
    ben.wait_for("doctor --json", "anna is refusing");
    ben.fails(&format!("friend add {ticket} --as anna"), 5, "");
}

#[test]
fn a_reply_links_only_the_inviter_and_only_unaltered() {
    let (ann, ben, eve) = (Home::start(), Home::start(), Home::start());
    ann.fails("friend invite --address ann.example.net:4779", 2, "Shoal adds the port");
    let mut ticket = Ticket::from_friend_text(&ann.invite()).unwrap();
    // Ben finds the wrong peer at Ann's address.
    let elsewhere = Ticket::from_friend_text(&eve.invite()).unwrap().addresses.remove(0);
    let (host, id) = (elsewhere.split("/p2p/").next(), ticket.addresses[0].rsplit('/').next());
    ticket.addresses = vec![format!("{}/p2p/{}", host.unwrap(), id.unwrap())];
    let add = format!("friend add {} --as ann", ticket.to_friend_text());
    ben.fails(&add, 6, "only private addresses");
    ben.fails(&add, 6, ", before 20");
    let command = String::from_utf8(ben.laptop.run(&add).stdout).unwrap();
    let command = command.trim().strip_prefix("shoal ").unwrap();
    let reply = Ticket::from_reply_text(command.rsplit(' ').next().unwrap()).unwrap().unwrap();

    let altered = Ticket { addresses: vec![elsewhere], ..reply.clone() };
    ann.fails(&format!("friend add {}", altered.to_reply_text()), 5, "no open invitation");
    eve.fails(command, 5, "no open invitation");
    let late = Ticket { expires: WallTime::from_unix_millis(1_000), ..reply.clone() };
    ann.fails(&format!("friend add {}", late.to_reply_text()), 5, "this reply expired at 1970");
    for secret in [reply.secret, secret_hash(&ticket.secret)] {
        let as_ticket = Ticket { secret, ..reply.clone() }.to_friend_text();
        eve.fails(&format!("friend add {as_ticket} --as ben"), 5, "");
    }
    assert!(ann.run(command).contains("your friend ben"));
    ben.wait_for("doctor --json", "ann is connected directly");
    for home in [ann, ben] {
        assert!(home.laptop.json(&home.daemon, "friend invites")["invites"][0].is_null());
    }
}

#[test]
fn a_friends_folder_is_read_only_and_its_keys_stay_inside_the_download() {
    let (ann, ben) = linked();
    let local = |path: &str| ben.laptop.home.path().join(path);
    assert!(ben.run("ls ann:").contains("docs/"));
    assert!(!ben.run("ls ann:docs").contains("costs"));
    assert!(ann.run("ls docs/trip/10:30/").contains("plan.txt"));
    assert!(ben.run("cat ann:docs/trip/10:30/plan.txt").starts_with("plan"));
    ben.fails("download ann:docs/trip/10:30/plan", 3, "is not published");
    for line in ["rm -r ann:docs", "mv -r ann:docs Mine", "sync shoal://ann:docs out --delete"] {
        ben.fails(line, 2, "another cluster");
    }
    ben.laptop.retry(&ben.daemon, "download -r ann:docs/trip");
    assert_eq!(fs::read(local("trip/10:30/plan.txt")).unwrap(), b"plan");
    ben.fails("download -r ann:typo", 3, "is not published");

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

    ann.fails("unpublish --folder docs/tri", 3, "nothing there is published");
    ann.run("unpublish --folder docs/trip");
    ben.daemon.wait_until("the withdrawal", || !ben.run("ls ann:").contains("docs/"));
}

#[test]
fn a_followed_folder_gets_later_files_and_search_names_both_holders() {
    let (ann, ben) = linked();
    let add = "follow add ann:docs/trip --to shoal://copies/ann --max-size 1";
    ben.fails(&format!("{add} --publish"), 4, "friends");
    ben.run(add);
    ben.wait_for("doctor --json", "--max-size 1MB`");
    ben.run("follow set copies/ann --max-size 1MB");
    ann.put("docs/trip/later.txt", "added");
    ben.wait_for("cat copies/ann/later.txt", "added");
    ben.wait_for("follow ls --json", "up_to_date");
    ben.wait_for("search later --fold", "also ");
    assert_eq!(ben.laptop.retry(&ben.daemon, "search later").lines().count(), 2);
    assert_search_names_can_be_read(&ben, "ann");
    ben.run("follow rm copies/ann/");
    assert_eq!(ben.run("cat copies/ann/10:30/plan.txt"), "plan");

    // A stranger is named by its id.
    ann.daemon.open_to_everyone();
    let id = ben.laptop.json(&ben.daemon, "friend ls")["friends"][0]["id"].take();
    ben.run("friend rm ann");
    ben.wait_for(&format!("search later --cluster {}", id.as_str().unwrap()), "later");
    assert_search_names_can_be_read(&ben, id.as_str().unwrap());
}

/// Checks that each layout calls the other cluster `name`, and that `cat` accepts what it prints.
fn assert_search_names_can_be_read(home: &Home, name: &str) {
    let path = format!("{name}:docs/trip/later.txt");
    for query in ["later", "la*.txt", "l?ter.txt --best"] {
        let line = format!("search {query} --cluster {name}");
        let found = home.laptop.json(&home.daemon, &line);
        let hit = &found["hits"][0];
        assert_eq!([&hit["path"], &hit["cluster"]], [&path, name], "{found}");
        assert_eq!(found["clusters"][0]["name"], name);
        let row = home.laptop.retry(&home.daemon, &line);
        assert_eq!(Vec::from_iter(row.split_whitespace().skip(2).take(2)), [name, &path]);
    }
    assert_eq!(home.laptop.retry(&home.daemon, &format!("cat {path}")), "added");
}

#[test]
fn a_follow_adopts_files_keeps_dates_and_both_homes_learn_that_publishing_has_ended() {
    let (ann, ben) = linked();
    let photo = ann.laptop.home.path().join("photo.gif");
    fs::write(&photo, "photo").unwrap();
    let taken = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000_000);
    fs::File::options().write(true).open(&photo).unwrap().set_modified(taken).unwrap();
    ann.run("upload photo.gif --to shoal://docs/trip/");
    ben.put("copies/ann/10:30/plan.txt", "plan");
    ben.run("cluster config --audience friends");
    let add = "follow add ann:docs/trip --to shoal://copies/ann --max-size 1MB --publish";
    ben.fails(add, 4, "--adopt");
    ben.run(&format!("{add} --adopt"));
    ben.wait_for(
        "follow ls",
        "Up to date: 2 files. Adopted, and private until you approve: 1 file.",
    );
    let copy = ben.daemon.retry("GET /api/v1/objects/copies/ann/photo.gif?meta", "");
    assert!(copy.contains(r#""mtime":"1000000000""#), "{copy}");
    assert!(!ben.run("ls -r --public copies").contains("plan.txt"));
    ben.run("follow approve copies/ann");
    ben.wait_for("ls -r --public copies", "plan.txt");

    assert!(!ann.run("rm docs/trip/photo.gif").contains("no longer published"));
    let said = ann.run("mv -r docs/trip docs/journey");
    assert!(said.contains("docs/trip/ is no longer published"), "{said}");
    assert!(said.contains("`shoal publish --folder docs/journey/`"), "{said}");
    ben.wait_for("doctor --json", "The origin publishes nothing in this folder");
    ann.wait_for("doctor --json", "ben follows docs/trip/, which is not published");
}

#[test]
fn a_file_that_stays_public_does_not_hide_the_end_of_a_publication() {
    let (ann, ben) = linked();
    ann.put("docs/trip/flyer.txt", "flyer");
    let add = "follow add ann:docs/trip --to shoal://copies/ann --max-size 1MB";
    ben.run(add);
    ben.wait_for("follow ls", "Up to date: 2 files");
    assert!(ann.run("unpublish --folder docs/trip").contains("friends keep the copies"));
    ann.run("publish docs/trip/flyer.txt");
    ben.wait_for("doctor --json", "The origin no longer publishes this folder");
    ann.wait_for("doctor --json", "ben follows docs/trip/, which is not published");

    ben.run("follow rm copies/ann");
    ben.run(add);
    ben.wait_for("follow ls", "Up to date: 1 file");
}

#[test]
fn a_follow_adopts_equal_bytes_in_other_chunks_without_fetching_them() {
    let (ann, ben) = linked();
    let mut prng = protocol_base::Prng::new(1);
    let mut bytes: Vec<u8> = (0..300_000).flat_map(|_| prng.next_u64().to_le_bytes()).collect();
    let upload = |home: &Home, name: &str, bytes: &[u8], flags: &str| {
        fs::write(home.laptop.home.path().join(name), bytes).unwrap();
        home.run(&format!("upload {name} {flags}"));
    };
    ben.put("copies/ann/10:30/plan.txt", "plan");
    for name in ["equal", "edited"] {
        upload(&ann, name, &bytes, "--to shoal://docs/trip/ --chunker fastcdc");
    }
    upload(&ben, "equal", &bytes, "--to shoal://copies/ann/");
    *bytes.last_mut().unwrap() ^= 1;
    upload(&ben, "edited", &bytes, "--to shoal://copies/ann/");
    let listing = ben.run("ls -r copies --json");
    ben.run("follow add ann:docs/trip --to shoal://copies/ann --max-size 20MB --adopt");
    ben.wait_for("follow ls", "Up to date: 2 files. Different here, and so not updated: 1 file");
    assert_eq!(ben.run("ls -r copies --json"), listing);
    let metrics = ben.daemon.retry("GET /metrics", "");
    let line =
        metrics.lines().find(|it| !it.starts_with('#') && it.contains("catalog_fetched_bytes"));
    let fetched: u64 = line.unwrap().rsplit(' ').next().unwrap().parse().unwrap();
    assert!((1..10_000).contains(&fetched), "{fetched}");

    ann.put("docs/trip/equal", "changed");
    ben.wait_for("cat copies/ann/equal", "changed");
}

#[test]
fn every_command_that_ends_a_publication_says_so() {
    let ann = Home::start();
    ann.daemon.open_to_everyone();
    let ends = |line: &str, name: &str| {
        let said = ann.run(line);
        assert!(said.contains(&format!("{name} is no longer published")), "{line}: {said}");
    };
    for (bucket, flag) in [("backup", "--delete"), ("both", "--two-way")] {
        let directory = ann.laptop.home.path().join(bucket);
        fs::create_dir_all(directory.join("trip")).unwrap();
        for name in ["kept", "also-kept", "trip/plan"] {
            fs::write(directory.join(name), name).unwrap();
        }
        ann.run(&format!("bucket create {bucket}"));
        ann.run(&format!("publish --folder {bucket}/trip"));
        let sync = format!("sync {bucket} shoal://{bucket} {flag}");
        assert!(!ann.run(&sync).contains("no longer published"));
        fs::remove_dir_all(directory.join("trip")).unwrap();
        ends(&sync, &format!("{bucket}/trip/"));
    }
    ann.run("bucket create empty");
    ann.run("publish --bucket empty");
    ends("bucket rm empty", "empty");
}

#[test]
fn an_exact_follow_equals_its_origin_when_the_wait_ends() {
    let (ann, ben) = linked();
    (0..12).for_each(|number| ann.put(&format!("docs/trip/raw/{number}"), &number.to_string()));
    ben.run("follow add ann:docs/trip --to shoal://copies/ann --max-size 1MB --delete --wait");
    let check = || {
        assert!(ben.run("follow ls copies/ann --wait").contains("Up to date"));
        ben.run("check ann:docs/trip shoal://copies/ann");
    };
    ann.run("mv -r docs/trip/raw docs/trip/clean");
    check();
    assert!(ben.run("ls -r --deleted copies").contains("ann/raw/11"));
    ann.put("docs/trip/clean/0", "corrected");
    check();

    ann.run("rm -r docs/trip/clean --yes");
    ben.fails("follow ls --wait", 4, "move 12 files to the trash");
    ben.run("follow confirm copies/ann");
    check();
    ben.put("copies/ann/notes.txt", "mine");
    ben.wait_for("follow ls", "Only here: 1 file");
    ben.fails("follow ls --wait", 4, "differs");
    ann.run("unpublish docs/trip");
    ben.fails("follow ls --wait", 4, "publishes nothing");
    assert!(ben.run("cat copies/ann/10:30/plan.txt").starts_with("plan"));
}
