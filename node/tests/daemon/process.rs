//! Starts a daemon on loopback and sends it HTTP requests.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(90);

/// Returns a command that runs `shoald` in `dir` with a clean environment, after a shell command.
pub(crate) fn shoald(dir: &Path, setup: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &format!("{setup} && exec \"$0\" \"$@\""), env!("CARGO_BIN_EXE_shoald")]);
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"SHOAL_") {
            command.env_remove(name);
        }
    }
    command.current_dir(dir);
    command
}

/// A daemon that is killed when dropped.
pub(crate) struct Daemon {
    pub(crate) child: Child,
    dir: PathBuf,
}

impl Daemon {
    pub(crate) fn spawn(dir: &Path, setup: &str, flags: &[&str]) -> Self {
        let output = File::create(dir.join("output")).unwrap();
        let mut command = shoald(dir, setup);
        command.args(["--replicas", "1"]).env("SHOAL_S3", "off");
        command.stdout(output.try_clone().unwrap()).stderr(output);
        Self::on_loopback(command, flags)
    }

    /// Runs a command from [`shoald`] on free loopback ports, with the data directory `data`.
    pub(crate) fn on_loopback(mut command: Command, flags: &[&str]) -> Self {
        command.args(["--data-dir", "data", "--mdns", "false"]);
        command.args(["--http", "127.0.0.1:0", "--listen", "/ip4/127.0.0.1/tcp/0"]).args(flags);
        Self { child: command.spawn().unwrap(), dir: command.get_current_dir().unwrap().to_owned() }
    }

    pub(crate) fn start(dir: &Path, setup: &str, flags: &[&str]) -> Self {
        let daemon = Self::spawn(dir, setup, flags);
        daemon.wait_for("daemon started");
        daemon
    }

    /// Returns standard output and standard error, as a service manager would log them.
    pub(crate) fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.dir.join("output")).unwrap()).into_owned()
    }

    pub(crate) fn wait_until(&self, what: &str, mut condition: impl FnMut() -> bool) {
        let start = Instant::now();
        while !condition() {
            assert!(start.elapsed() < TIMEOUT, "timed out waiting for {what}:\n{}", self.output());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub(crate) fn wait_for(&self, text: &str) {
        self.wait_until(text, || self.output().contains(text));
    }

    pub(crate) fn token(&self) -> String {
        fs::read_to_string(self.dir.join("data/admin-token")).unwrap().trim().to_owned()
    }

    /// Replaces the token in `admin-token` with one that does not end with this machine.
    pub(crate) fn use_lasting_token(&self) {
        let created = super::damage::json(&self.retry("POST /api/v1/tokens", "{}"));
        fs::write(self.dir.join("data/admin-token"), created["token"].as_str().unwrap()).unwrap();
    }

    /// Chooses the audience, which the first publication needs.
    pub(crate) fn open_to_everyone(&self) {
        self.retry("PATCH /api/v1/cluster/options", r#"{"audience": "everyone"}"#);
    }

    /// Makes a bucket keep deleted objects only for the grace period.
    pub(crate) fn shorten_trash(&self, bucket: &str) {
        self.retry(&format!("PATCH /api/v1/buckets/{bucket}"), r#"{"keep_deleted_ms":0}"#);
    }

    pub(crate) fn connect(&self) -> TcpStream {
        let output = self.output();
        let address = output.split_whitespace().rev().find_map(|word| word.strip_prefix("http="));
        let stream = TcpStream::connect(address.unwrap()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Sends a request such as `GET /healthz` as the admin. Returns the status and the response.
    pub(crate) fn request(
        &self,
        mut stream: impl Read + Write,
        line: &str,
        body: &str,
    ) -> (u16, String) {
        let request = format!(
            "{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            self.token(),
            body.len()
        );
        stream.write_all(request.as_bytes()).unwrap();
        let (mut reader, mut response) = (BufReader::new(stream), String::new());
        while !response.ends_with("\r\n\r\n") {
            assert_ne!(reader.read_line(&mut response).unwrap(), 0, "{}", self.output());
        }
        let length = response.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = length.map_or(0, |length| length.parse().unwrap());
        reader.take(length).read_to_string(&mut response).unwrap();
        (response[9..12].parse().unwrap(), response)
    }

    /// Repeats a request until it succeeds, and returns the response.
    pub(crate) fn retry(&self, line: &str, body: &str) -> String {
        let mut last = (0, String::new());
        self.wait_until(line, || {
            last = self.request(self.connect(), line, body);
            last.0 < 300
        });
        last.1
    }

    /// Returns the value of a metric without labels.
    pub(crate) fn metric(&self, name: &str) -> u64 {
        let metrics = self.retry("GET /metrics", "");
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("no metric {name}")).parse().unwrap()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}
