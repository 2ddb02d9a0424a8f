"""Runs nginx on loopback with the configuration that the manual gives for the S3 API."""

import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

START_TIMEOUT_S = 60

# Stands in for /etc/nginx/nginx.conf. It has the settings of Debian's file that affect a proxy.
MAIN_CONFIGURATION = """
daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {}
http {
    sendfile on;
    tcp_nopush on;
    gzip on;
    access_log access.log;
    client_body_temp_path temp;
    proxy_temp_path temp;
    fastcgi_temp_path temp;
    uwsgi_temp_path temp;
    scgi_temp_path temp;
    include site.conf;
}
"""


def site_configuration(port: int, peers: list[str], certificate: Path, key: Path) -> str:
    """Returns the manual's configuration. Only its addresses and certificate paths are replaced."""
    (page,) = (Path(__file__).resolve().parent.parent / "docs").rglob("s3-clients.md")
    (text,) = re.findall(r"^```nginx\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)
    addresses = iter(peers)
    for pattern, replacement, expected in [
        (r"(?<=listen )443\b", lambda _: f"127.0.0.1:{port}", 1),
        (r"(?<=server )[\w.]+:4781\b", lambda _: next(addresses), len(peers)),
        (r"(?<=ssl_certificate )[^;]+", lambda _: str(certificate), 1),
        (r"(?<=ssl_certificate_key )[^;]+", lambda _: str(key), 1),
    ]:
        text, count = re.subn(pattern, replacement, text)
        assert count == expected, f"{page} has {count} matches of {pattern}, not {expected}"
    targets = re.findall(r"^\s*(?:listen|server) +([^{;\s]+)", text, re.MULTILINE)
    assert all(target.startswith("127.0.0.1:") for target in targets), f"not all on loopback: {targets}"
    return str(text)


def create_certificate(directory: Path) -> Path:
    """Writes a self-signed certificate for 127.0.0.1 and its key, and returns the certificate's path."""
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=127.0.0.1"]
    command += ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "proxy.key", "-out", "proxy.pem"]
    subprocess.run(command, cwd=directory, check=True, capture_output=True)
    return directory / "proxy.pem"


@contextmanager
def nginx(directory: Path, peers: list[str], certificate: Path) -> Iterator[str]:
    """Balances HTTPS requests over two `HOST:PORT` peers and an offline one, and yields the proxy's URL."""
    program = shutil.which("nginx") or "/usr/sbin/nginx"
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    # A bound socket that does not listen refuses connections, and no other program can take its port.
    offline = socket.socket()
    offline.bind(("127.0.0.1", 0))
    peers = [f"127.0.0.1:{offline.getsockname()[1]}", *peers]
    directory.mkdir()
    (directory / "nginx.conf").write_text(MAIN_CONFIGURATION)
    (directory / "site.conf").write_text(site_configuration(port, peers, certificate, certificate.with_suffix(".key")))
    log = directory / "error.log"
    with log.open("wb") as output:
        process = subprocess.Popen([program, "-e", "stderr", "-p", directory, "-c", "nginx.conf"], stderr=output)
    try:
        # nginx writes its process id once it is listening.
        deadline = time.monotonic() + START_TIMEOUT_S
        while not (directory / "nginx.pid").exists():
            assert process.poll() is None and time.monotonic() < deadline, f"nginx did not start:\n{log.read_text()}"
            time.sleep(0.05)
        yield f"https://127.0.0.1:{port}"
    finally:
        process.terminate()
        process.wait()
        offline.close()
