//! A temporary home directory in which `shoald setup --user` runs against a fake systemd.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;
use tempfile::TempDir;

use crate::daemon::blocks_dir::tree;
use crate::daemon::process::shoald;
use crate::daemon::tls::client;

pub(super) const CONFIG: &str = "config/shoal/shoald.toml";
pub(super) const LOG: &str = "state/shoal/shoald.log";

const FAKE_SYSTEMD: &str = "tests/daemon/setup/systemctl.sh";
pub(super) const TIMEOUT: Duration = Duration::from_secs(90);

/// Its daemon is killed when it is dropped.
pub(super) struct Home {
    dir: TempDir,
    pub(super) http: SocketAddr,
}

impl Home {
    pub(super) fn new() -> Self {
        // With a loopback address of its own, no other test takes the port between two starts.
        static NEXT_HOST: AtomicU8 = AtomicU8::new(1);
        let ip = Ipv4Addr::new(127, 0, 80, NEXT_HOST.fetch_add(1, Ordering::Relaxed));
        let http = TcpListener::bind((ip, 0)).unwrap().local_addr().unwrap();
        let home = Self { dir: tempfile::tempdir().unwrap(), http };
        fs::create_dir(home.path("bin")).unwrap();
        // The search would otherwise skip the fake and find the machine's own systemctl.
        rustix::fs::access(FAKE_SYSTEMD, rustix::fs::Access::EXEC_OK).unwrap();
        for name in ["systemctl", "loginctl", "journalctl"] {
            symlink(fs::canonicalize(FAKE_SYSTEMD).unwrap(), home.path("bin").join(name)).unwrap();
        }
        home
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().canonicalize().unwrap().join(name)
    }

    pub(super) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    pub(super) fn shoald(&self) -> Command {
        let mut command = shoald(self.dir.path(), r#"PATH="$HOME/bin:$PATH""#);
        command.env("HOME", self.dir.path().canonicalize().unwrap());
        for name in ["config", "data", "state"] {
            command.env(format!("XDG_{}_HOME", name.to_uppercase()), self.path(name));
        }
        command
    }

    /// Returns a client that has no login.
    pub(super) fn shoal(&self, line: &str) -> Command {
        let program = PathBuf::from(env!("CARGO_BIN_EXE_shoald")).with_file_name("shoal");
        let mut command = Command::new(program);
        command.args(line.split(' ')).env_clear().env("HOME", self.path(""));
        command.env("XDG_CONFIG_HOME", self.path("config"));
        command
    }

    pub(super) fn command(&self, flags: &[&str]) -> Command {
        let mut command = self.shoald();
        command.args(["setup", "--user"]).args(flags);
        if !flags.contains(&"--replace-disk") {
            command.arg(format!("--http={}", self.http));
            command.args(["--s3=off", "--mdns=false", "--listen=/ip4/127.0.0.1/tcp/0"]);
        }
        command
    }

    fn run(&self, flags: &[&str]) -> Output {
        self.command(flags).output().unwrap()
    }

    pub(super) fn set_up(&self, flags: &[&str]) -> String {
        let output = self.run(flags);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs setup on a terminal from script(1), and returns what the terminal shows.
    pub(super) fn answer(&self, flags: &[&str], answers: &str) -> String {
        let setup = self.command(flags);
        let words: Vec<String> = std::iter::once(setup.get_program())
            .chain(setup.get_args())
            .map(|word| format!("'{}'", word.to_str().unwrap().replace('\'', r"'\''")))
            .collect();
        self.write("answers", answers);
        let mut command = Command::new("script");
        command.arg("-qec").arg(words.join(" ")).arg("/dev/null").current_dir(self.dir.path());
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        command.envs(setup.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let output = command.stdin(fs::File::open(self.path("answers")).unwrap()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub(super) fn assert_fails(&self, flags: &[&str], reason: &str) {
        let output = self.run(flags);
        assert!(!output.status.success(), "{flags:?}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{reason}: {output:?}");
    }

    /// Also checks that no file changes, so the daemon must not be running.
    pub(super) fn assert_refused(&self, flags: &[&str], reason: &str) {
        let before = tree(self.dir.path());
        self.assert_fails(flags, reason);
        assert_eq!(tree(self.dir.path()), before, "{flags:?}");
    }

    /// Kills setup after that many actions of the service manager. Returns false if it needs fewer.
    pub(super) fn interrupt(&self, flags: &[&str], actions: usize) -> bool {
        self.write("actions", "");
        self.write("interrupt", &actions.to_string());
        let output = self.run(flags);
        self.write("interrupt", "");
        assert!(matches!(output.status.code(), None | Some(0)), "{output:?}");
        !output.status.success()
    }

    /// Makes setup stop at the step that writes a file.
    pub(super) fn fail_to_write(&self, flags: &[&str], name: &str) {
        let obstacle = self.path(&format!("{name}.partial"));
        fs::create_dir_all(&obstacle).unwrap();
        self.assert_fails(flags, &format!("cannot write {}", self.path(name).display()));
        fs::remove_dir(obstacle).unwrap();
    }

    pub(super) fn pid(&self) -> Option<Pid> {
        ["unit.pid", "state/shoal/shoald.pid"].into_iter().find_map(|name| {
            let pid: i32 = fs::read_to_string(self.path(name)).ok()?.trim().parse().ok()?;
            let arguments = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
            Pid::from_raw(pid).filter(|_| arguments.contains(self.path(CONFIG).to_str().unwrap()))
        })
    }

    pub(super) fn kill(&self) {
        let Some(pid) = self.pid() else { return };
        kill_process(pid, Signal::KILL).ok();
        if let Ok(lock) = fs::File::open(self.path("data/shoal/lock")) {
            lock.lock().unwrap();
            lock.unlock().unwrap();
        }
        let start = Instant::now();
        while TcpListener::bind(self.http).is_err() && start.elapsed() < TIMEOUT {
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.http).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    pub(super) fn root(&self) -> CertificateDer<'static> {
        let pem = exchange(self.connect(), "GET /ca.crt", "", "");
        CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
    }

    /// Sends a request over HTTPS as the administrator, and returns the body of its success.
    pub(super) fn request(&self, line: &str, body: &str) -> String {
        let token = self.read("data/shoal/admin-token");
        let headers = format!("authorization: Bearer {}\r\nx-shoal-csrf: 1\r\n", token.trim());
        let root = self.root();
        exchange(client(self.connect(), &root, "localhost"), line, &headers, body)
    }

    pub(super) fn json(&self, line: &str, body: &str) -> Value {
        serde_json::from_str(&self.request(line, body)).unwrap()
    }

    pub(super) fn ticket(&self) -> String {
        self.json("POST /api/v1/cluster/invites", "{}")["ticket"].as_str().unwrap().to_owned()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        self.kill();
    }
}

fn exchange(mut stream: impl Read + Write, line: &str, headers: &str, body: &str) -> String {
    let request = format!(
        "{line} HTTP/1.0\r\nhost: localhost\r\n{headers}content-type: application/json\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    let outcome = stream.read_to_string(&mut response);
    assert_eq!(response.get(9..10), Some("2"), "{line}: {outcome:?} {response}");
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}
