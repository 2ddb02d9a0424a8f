//! Uses clusters that were given no option through the client, and checks who can read what.

mod credentials;
mod network;
mod readers;
mod upgrade;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use super::login::{Laptop, address};
use super::process::Daemon;

/// A peer, and a computer that has the founder's token in its default profile.
struct Home {
    daemon: Daemon,
    laptop: Laptop,
    dir: TempDir,
}

impl Home {
    fn new() -> Self {
        Self::start("true", &[])
    }

    fn start(setup: &str, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let home =
            Self { daemon: Daemon::start(dir.path(), setup, flags), laptop: Laptop::new(), dir };
        let login = format!("login {} --token {}", address(&home.daemon), home.daemon.token());
        home.laptop.retry(&home.daemon, &login);
        fs::write(home.laptop.home.path().join("file"), "words").unwrap();
        home
    }

    /// Runs `shoal`. What follows ` <<< ` is its standard input.
    fn run(&self, line: &str) -> Output {
        let (line, input) = line.split_once(" <<< ").unwrap_or((line, ""));
        let path = self.laptop.home.path().join("input");
        fs::write(&path, input).unwrap();
        self.laptop.command(line).stdin(File::open(path).unwrap()).output().unwrap()
    }

    /// Returns the standard output of a command that must succeed.
    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"))).unwrap()
    }

    /// Checks a command's success or failure, and a part of its standard error.
    #[track_caller]
    fn says(&self, line: &str, succeeds: bool, text: &str) {
        let output = self.run(line);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() == succeeds && stderr.contains(text), "{line}: {stderr}");
    }

    #[track_caller]
    fn fails(&self, line: &str, text: &str) {
        self.says(line, false, text);
    }

    /// Logs a user in with their password, under a profile of its own.
    fn log_in(&self, profile: &str, user: &str, password: &str) {
        let url = address(&self.daemon);
        self.ok(&format!("login {url} --profile {profile} --user {user} <<< {password}"));
    }

    /// Returns the whole response to a GET request for a path or a link, with a token or without.
    fn get(&self, target: &str, token: &str) -> String {
        let path = target.split_once(&address(&self.daemon)).map_or(target, |(_, path)| path);
        let token = if token.is_empty() {
            String::new()
        } else {
            format!("authorization: Bearer {token}\r\n")
        };
        let (mut stream, mut response) = (self.daemon.connect(), Vec::new());
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{token}\r\n"
        )
        .unwrap();
        stream.read_to_end(&mut response).unwrap();
        String::from_utf8_lossy(&response).into_owned()
    }

    fn status(&self, target: &str, token: &str) -> u16 {
        self.get(target, token)[9..12].parse().unwrap()
    }

    /// Returns the messages and remedies of one check.
    fn findings(&self, check: &str) -> String {
        let response = self.daemon.retry("GET /api/v1/status", "");
        let status = super::damage::json(&response);
        let all = status["findings"].as_array().unwrap().iter();
        all.filter(|it| it["check"] == check)
            .map(|it| format!("{} {}\n", it["message"], it["remedy"]))
            .collect()
    }
}
