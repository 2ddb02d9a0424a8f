"""Runs nginx and Caddy on loopback with the configurations that the manual gives."""

import re
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

START_TIMEOUT_S = 60
PAGE = "operating/proxies.md"
# The peers' ports in the manual.
HTTP, S3, WEBSITE = 4780, 4781, 8080
HOSTS = ["s3.example.net", "*.s3.example.net", "shoal.example.net", "*.example.org"]

# Maps each of those ports to three `HOST:PORT` addresses.
Upstreams = Mapping[int, Sequence[str]]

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

# Keeps Caddy on loopback, without its admin API, without requests to a certificate authority, and out of the
# machine's trust store. `skip_install_trust` has no effect here unless the authority is declared.
CADDY_OPTIONS = """{
	admin off
	auto_https off
	default_bind 127.0.0.1
	ocsp_stapling off
	persist_config off
	skip_install_trust
	pki {
		ca local
	}
	https_port PORT
}
"""


def code_blocks(page: str, heading: str, language: str) -> list[str]:
    """Returns the code blocks in a language from one section of the manual."""
    text = (Path(__file__).resolve().parents[3] / "docs" / page).read_text()
    (section,) = [section for section in text.split("\n## ") if section.startswith(f"{heading}\n")]
    return re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


def replace(text: str, pattern: str, replacement: Callable[[re.Match[str]], str]) -> str:
    text, count = re.subn(pattern, replacement, text)
    assert count, f"the manual has no match of {pattern}"
    return text


def localize(text: str, upstreams: Upstreams, certificate: Path) -> str:
    """Replaces the manual's peer addresses and certificate paths."""
    text = replace(text, r"192\.0\.2\.(\d):(\d+)", lambda found: upstreams[int(found[2])][int(found[1]) - 1])
    text = replace(text, r"/etc/ssl/\w+/shoal(\.\w+)", lambda found: str(certificate.with_suffix(found[1])))
    targets = re.findall(r"^\s*(?:listen|server|reverse_proxy) +([^{;\n]+)", text, re.MULTILINE)
    targets = [target for line in targets for target in line.split() if target != "ssl"]
    assert all(target.startswith("127.") for target in targets), f"not all on loopback: {targets}"
    return text


def create_certificate(directory: Path) -> Path:
    """Writes a self-signed certificate for 127.0.0.1 and the manual's hosts, and returns its path."""
    names = ",".join(["IP:127.0.0.1", *(f"DNS:{host}" for host in HOSTS)])
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=127.0.0.1"]
    command += ["-addext", f"subjectAltName={names}", "-keyout", "proxy.key", "-out", "proxy.pem"]
    subprocess.run(command, cwd=directory, check=True, capture_output=True)
    return directory / "proxy.pem"


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


@contextmanager
def running(command: Sequence[str | Path], log: Path, is_ready: Callable[[], bool]) -> Iterator[None]:
    """Runs a server in its log's directory, and waits until it is ready."""
    with log.open("wb") as output:
        process = subprocess.Popen(command, cwd=log.parent, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + START_TIMEOUT_S
        while not is_ready():
            is_starting = process.poll() is None and time.monotonic() < deadline
            assert is_starting, f"{command[0]} did not start:\n{log.read_text()[-3000:]}"
            time.sleep(0.05)
        yield
    finally:
        process.kill()
        process.wait()


@contextmanager
def nginx_for(directory: Path, upstreams: Upstreams, certificate: Path) -> Iterator[str]:
    """Yields nginx's URL. It serves the console and websites too if `upstreams` has their ports."""
    site, shared, others = code_blocks(PAGE, "nginx", "nginx")
    port = free_port()
    site = replace(site + others * (HTTP in upstreams), r"(?<=listen )443\b", lambda _: f"127.0.0.1:{port}")
    directory.mkdir()
    (directory / "nginx.conf").write_text(MAIN_CONFIGURATION)
    (directory / "site.conf").write_text(localize(site, upstreams, certificate))
    (directory / "shoal-proxy.conf").write_text(shared)
    program = shutil.which("nginx") or "/usr/sbin/nginx"
    command = [program, "-e", "stderr", "-p", str(directory), "-c", "nginx.conf"]
    # nginx writes its process id once it is listening.
    with running(command, directory / "error.log", (directory / "nginx.pid").exists):
        yield f"https://127.0.0.1:{port}"


@contextmanager
def nginx(directory: Path, peers: list[str], certificate: Path) -> Iterator[str]:
    """Balances S3 requests over two `HOST:PORT` peers and an offline one, and yields the proxy's URL."""
    # A bound socket that does not listen refuses connections, and no other program can take its port.
    with socket.socket() as offline:
        offline.bind(("127.0.0.1", 0))
        with nginx_for(directory, {S3: [f"127.0.0.1:{offline.getsockname()[1]}", *peers]}, certificate) as url:
            yield url


@contextmanager
def caddy_for(directory: Path, upstreams: Upstreams, certificate: Path) -> Iterator[str]:
    """Yields Caddy's URL. The peers must share one HTTP port, which Caddy uses for health checks."""
    (text,) = code_blocks(PAGE, "Caddy", "caddyfile")
    port = free_port()
    text = replace(text, rf"(?<=health_port ){HTTP}", lambda _: upstreams[HTTP][0].rpartition(":")[2])
    # S3 clients connect by address, because the manual's names do not resolve.
    text = replace(text, r"(?m)^s3\.example\.net,", lambda found: f"127.0.0.1, {found[0]}")
    directory.mkdir()
    options = CADDY_OPTIONS.replace("PORT", str(port))
    (directory / "Caddyfile").write_text(options + localize(text, upstreams, certificate))
    log = directory / "caddy.log"
    with running(["caddy", "run", "--config", "Caddyfile"], log, lambda: "serving initial" in log.read_text()):
        yield f"https://127.0.0.1:{port}"
