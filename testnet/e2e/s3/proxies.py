"""Runs nginx and Caddy on loopback with the configurations that the manual gives."""

import os
import re
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness import certificates
from harness.manual import code_blocks, replace
from harness.network import free_port
from harness.processes import Scope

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


def localize(text: str, upstreams: Upstreams) -> str:
    """Replaces the manual's peer addresses and certificate paths."""
    certificate = Path(os.environ["SSL_CERT_FILE"])
    text = replace(text, r"192\.0\.2\.(\d):(\d+)", lambda found: upstreams[int(found[2])][int(found[1]) - 1])
    text = replace(text, r"/etc/ssl/\w+/shoal(\.\w+)", lambda found: str(certificate.with_suffix(found[1])))
    targets = re.findall(r"^\s*(?:listen|server|reverse_proxy) +([^{;\n]+)", text, re.MULTILINE)
    targets = [target for line in targets for target in line.split() if target != "ssl"]
    assert all(target.startswith("127.") for target in targets), f"not all on loopback: {targets}"
    return text


def create_certificate() -> None:
    """Writes a self-signed certificate for 127.0.0.1 and the manual's hosts, which the suite's programs then trust."""
    names = ",".join(["IP:127.0.0.1", *(f"DNS:{host}" for host in HOSTS)])
    os.environ["SSL_CERT_FILE"] = str(certificates.create("proxy", f"-addext=subjectAltName={names}"))


def start_nginx(scope: Scope, upstreams: Upstreams) -> str:
    """Returns nginx's URL. It serves the console and websites too if `upstreams` has their ports."""
    site, shared, others = code_blocks(PAGE, "nginx", "nginx")
    port = free_port()
    site = replace(site + others * (HTTP in upstreams), r"(?<=listen )443\b", lambda _: f"127.0.0.1:{port}")
    (scope.directory / "nginx.conf").write_text(MAIN_CONFIGURATION)
    (scope.directory / "site.conf").write_text(localize(site, upstreams))
    (scope.directory / "shoal-proxy.conf").write_text(shared)
    program = shutil.which("nginx") or "/usr/sbin/nginx"
    server = scope.start("nginx", program, "-e", "stderr", "-p", scope.directory, "-c", "nginx.conf")
    # nginx writes its process id once it is listening.
    server.wait_until("listen", (scope.directory / "nginx.pid").exists)
    return f"https://127.0.0.1:{port}"


def start_caddy(scope: Scope, upstreams: Upstreams) -> str:
    """Returns Caddy's URL. The peers must share one HTTP port, which Caddy uses for health checks."""
    (text,) = code_blocks(PAGE, "Caddy", "caddyfile")
    port = free_port()
    text = replace(text, rf"(?<=health_port ){HTTP}", lambda _: upstreams[HTTP][0].rpartition(":")[2])
    # S3 clients connect by address, because the manual's names do not resolve.
    text = replace(text, r"(?m)^s3\.example\.net,", lambda found: f"127.0.0.1, {found[0]}")
    options = CADDY_OPTIONS.replace("PORT", str(port))
    (scope.directory / "Caddyfile").write_text(options + localize(text, upstreams))
    server = scope.start("caddy", "caddy", "run", "--config", "Caddyfile")
    server.wait_until("listen", lambda: "serving initial" in server.log.read_text())
    return f"https://127.0.0.1:{port}"
