//! Running short of file descriptors degrades service without stopping the daemon.

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use super::process::Daemon;

const PUT: &str = "PUT /api/v1/objects/box/file";
const GET: &str = "GET /api/v1/objects/box/file";

#[test]
fn idle_connections_get_503_and_leave_descriptors_for_storage() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "ulimit -Sn 128 && ulimit -Hn 512", &[]);
    assert!(daemon.output().contains("limit=512"), "the soft limit was not raised");
    daemon.retry("GET /readyz", "");
    let content = "x".repeat(500_000);

    let admitted = daemon.connect();
    let idle: Vec<_> = (0..520).map(|_| daemon.connect()).collect();
    let (status, response) = daemon.request(daemon.connect(), PUT, &content);
    assert!(status == 503 && response.contains("retry-after: 1"), "{response}");
    let (status, response) = daemon.request(admitted, PUT, &content);
    assert!(status < 300, "{response}");

    drop(idle);
    assert!(daemon.retry(GET, "").ends_with(&content));
}

#[test]
fn an_upload_with_no_descriptor_left_gets_503_and_can_be_retried() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &[]);
    daemon.retry("GET /readyz", "");
    let content = "x".repeat(500_000);
    let connection = daemon.connect();
    assert_eq!(daemon.request(&connection, "GET /healthz", "").0, 200);

    let pid = Some(Pid::from_child(&daemon.child));
    let exhausted = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
    let normal = prlimit(pid, Resource::Nofile, exhausted).unwrap();
    let (status, response) = daemon.request(&connection, PUT, &content);
    assert_eq!(status, 503, "{response}");

    prlimit(pid, Resource::Nofile, normal).unwrap();
    daemon.retry(PUT, &content);
    assert!(daemon.retry(GET, "").ends_with(&content));
}
