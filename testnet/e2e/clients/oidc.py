"""Signs in to a local cluster through Debian's glewlwyd, starting on one peer and finishing on another.

usage: oidc.py BIN_DIR

glewlwyd gets a temporary database, a self-signed certificate and a loopback port.
"""

import json
import os
import socket
import sqlite3
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

SCHEMA = Path("/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3")
MODULES = "/usr/lib/glewlwyd"
TIMEOUT_S = 120
CLIENT_SECRET = "walrus-secret"
PASSWORD = "correct horse"


def run(*command: str | Path, **variables: str) -> str:
    result = subprocess.run(
        command, env=os.environ | variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert not result.returncode, f"{command} failed:\n{result.stdout}\n{result.stderr}"
    return result.stdout


class Browser:
    """An HTTP client that keeps cookies, and uses neither proxies nor redirects."""

    def __init__(self, certificate: Path) -> None:
        self.opener = urllib.request.OpenerDirector()
        self.opener.add_handler(urllib.request.HTTPHandler())
        self.opener.add_handler(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=certificate)))
        self.opener.add_handler(urllib.request.HTTPCookieProcessor())

    def send(self, method: str, url: str, body: Any = None, status: int = 200) -> Any:
        """Returns the response's JSON document, or the target of a redirect."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"X-Shoal-CSRF": "1"} | ({"Content-Type": "application/json"} if data else {})
        request = urllib.request.Request(url, data, headers, method=method)
        with self.opener.open(request, timeout=TIMEOUT_S) as response:
            text = response.read().decode()
            assert response.status == status, f"{method} {url}: {response.status} {text}"
            return response.headers["Location"] if status == 302 else json.loads(text or "null")


class Glewlwyd:
    def __init__(self, url: str, directory: Path) -> None:
        self.api = f"{url}/api"
        self.issuer = f"{self.api}/oidc"
        self.directory = directory
        self.certificate = directory / "tls.crt"
        self.admin = Browser(self.certificate)

    def wait_until_ready(self, process: subprocess.Popen[bytes]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                # The schema creates this administrator.
                self.admin.send("POST", f"{self.api}/auth/", {"username": "admin", "password": "password"})
                return
            except OSError:
                assert process.poll() is None and time.monotonic() < deadline, "glewlwyd did not start"
                time.sleep(0.1)

    def plugin_with_new_key(self) -> dict[str, Any]:
        key = self.directory / "signing.key"
        run("openssl", "genrsa", "-out", key, "2048")
        claims = {"preferred_username": "username", "groups": "groups"}
        parameters = {
            "iss": self.issuer,
            "jwt-type": "rsa",
            "jwt-key-size": "256",
            "key": key.read_text(),
            "cert": run("openssl", "rsa", "-in", key, "-pubout"),
            "jwks-show": True,
            "auth-type-code-enabled": True,
            "pkce-allowed": True,
            "pkce-mandatory": True,
            "claims": [
                {"name": name, "user-property": source, "type": "string", "mandatory": True}
                for name, source in claims.items()
            ],
        }
        return {"module": "oidc", "name": "oidc", "display_name": "OIDC", "parameters": parameters}

    def set_up(self, redirect_uri: str) -> None:
        users = self.admin.send("GET", f"{self.api}/mod/user/database")
        users["parameters"]["data-format"]["groups"] = {"multiple": True, "read": True, "write": True}
        self.admin.send("PUT", f"{self.api}/mod/user/database", users)
        self.admin.send("PUT", f"{self.api}/mod/user/database/reset")
        self.admin.send("POST", f"{self.api}/mod/plugin/", self.plugin_with_new_key())
        client = {
            "client_id": "shoal",
            "confidential": True,
            "password": CLIENT_SECRET,
            "redirect_uri": [redirect_uri],
            "authorization_type": ["code"],
            "token_endpoint_auth_method": ["client_secret_basic"],
            "scope": [],
        }
        self.admin.send("POST", f"{self.api}/client/", client)
        self.admin.send("POST", f"{self.api}/user/", {"username": "ann", "password": PASSWORD, "scope": ["openid"]})

    def rotate_key(self) -> None:
        self.admin.send("PUT", f"{self.api}/mod/plugin/oidc", self.plugin_with_new_key())
        self.admin.send("PUT", f"{self.api}/mod/plugin/oidc/reset")

    def set_groups(self, groups: list[str]) -> None:
        self.admin.send("PUT", f"{self.api}/user/ann", {"scope": ["openid"], "groups": groups})

    def authorize(self, url: str) -> dict[str, str]:
        """Sends the requests of glewlwyd's login page as ann, and returns the redirect's code and state."""
        browser = Browser(self.certificate)
        browser.send("POST", f"{self.api}/auth/", {"username": "ann", "password": PASSWORD})
        browser.send("PUT", f"{self.api}/auth/grant/shoal", {"scope": "openid"})
        target = browser.send("GET", f"{url}&g_continue", status=302)
        query = dict(parse_qsl(urlsplit(target).query))
        assert "code" in query, target
        return {"code": query["code"], "state": query["state"]}


@contextmanager
def running_glewlwyd(directory: Path) -> Iterator[Glewlwyd]:
    with closing(sqlite3.connect(directory / "glewlwyd.db")) as database:
        database.executescript(f"PRAGMA synchronous = OFF; {SCHEMA.read_text()}")
    run(
        *["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=glewlwyd"],
        *["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE"],
        *["-keyout", directory / "tls.key", "-out", directory / "tls.crt"],
    )
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    url = f"https://127.0.0.1:{port}"
    settings = directory / "glewlwyd.conf"
    settings.write_text(f"""
        port={port}
        bind_address="127.0.0.1"
        external_url="{url}"
        api_prefix="api"
        log_mode="console"
        log_level="WARNING"
        use_secure_connection=true
        secure_connection_key_file="{directory}/tls.key"
        secure_connection_pem_file="{directory}/tls.crt"
        user_module_path="{MODULES}/user"
        client_module_path="{MODULES}/client"
        user_auth_scheme_module_path="{MODULES}/scheme"
        plugin_module_path="{MODULES}/plugin"
        database={{ type="sqlite3"; path="{directory}/glewlwyd.db"; }};
    """)
    with subprocess.Popen(["glewlwyd", f"--config-file={settings}"]) as process:
        try:
            provider = Glewlwyd(url, directory)
            provider.wait_until_ready(process)
            yield provider
        finally:
            process.kill()


@dataclass
class Cluster:
    binaries: Path
    urls: list[str]
    admin_token: str

    def api(self, peer: int, path: str) -> str:
        return f"{self.urls[peer]}/api/v1/{path}"

    def shoal(self, *arguments: str | Path, token: str = "") -> str:
        token = token or self.admin_token
        return run(self.binaries / "shoal", *arguments, SHOAL_ENDPOINT=self.urls[0], SHOAL_TOKEN=token)


@contextmanager
def running_cluster(binaries: Path, directory: Path) -> Iterator[Cluster]:
    try:
        run(binaries / "testnet", "up", "--dir", directory, "--nodes", "3")
        state = json.loads((directory / "testnet.json").read_text())["clusters"][0]
        yield Cluster(binaries, [node["http"] for node in state["nodes"]], state["admin_token"])
    finally:
        run(binaries / "testnet", "down", "--dir", directory)


def configure(cluster: Cluster, provider: Glewlwyd) -> None:
    cluster.shoal("cluster", "config", "--url", cluster.urls[1])
    cluster.shoal("group", "create", "team")
    cluster.shoal("user", "create", "ann")
    provider.set_up(json.loads(cluster.shoal("oidc", "show", "--json"))["redirect_uri"])
    secret = provider.directory / "client-secret"
    secret.write_text(f"{CLIENT_SECRET}\n")
    shown = cluster.shoal(
        *["oidc", "configure", "--issuer", provider.issuer, "--provider-ca", provider.certificate],
        *["--client-id", "shoal", "--client-secret-file", secret, "--scopes", "openid", "--map-group", "Staff=team"],
    )
    assert provider.issuer in shown and CLIENT_SECRET not in shown, shown


def sign_in(cluster: Cluster, provider: Glewlwyd, expected_groups: list[str]) -> Browser:
    browser = Browser(provider.certificate)
    started = browser.send("POST", cluster.api(0, "oidc/start"), {})
    user = browser.send("POST", cluster.api(1, "oidc/finish"), provider.authorize(started["url"]))
    # The local user ann is somebody else.
    assert user["name"] == "ann-2" and user["restricted"], user
    account = browser.send("GET", cluster.api(2, "users/ann-2"))
    assert account["groups"] == expected_groups, account
    return browser


def check_sync(cluster: Cluster, browser: Browser, folder: Path) -> None:
    home = browser.send("GET", cluster.api(0, "home"))["bucket"]
    created = browser.send("POST", cluster.api(0, "tokens"), {}, status=201)
    assert created["expires"], "the token does not expire"
    folder.mkdir()
    (folder / "note.txt").write_text("hello")
    cluster.shoal("sync", folder, f"shoal://{home}/", token=created["token"])
    assert cluster.shoal("cat", f"{home}/note.txt", token=created["token"]) == "hello"


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with (
        tempfile.TemporaryDirectory(prefix="shoal-oidc-") as scratch,
        running_cluster(Path(sys.argv[1]).resolve(), Path(scratch, "cluster")) as cluster,
    ):
        with running_glewlwyd(Path(scratch)) as provider:
            configure(cluster, provider)
            provider.set_groups(["Staff", "Choir"])
            sign_in(cluster, provider, ["team"])
            provider.rotate_key()
            provider.set_groups(["Choir"])
            browser = sign_in(cluster, provider, [])
        print("ok: sign-in across peers, group mapping and key rotation")

        browser.send("POST", cluster.api(0, "oidc/start"), {}, status=503)
        Browser(provider.certificate).send("POST", cluster.api(0, "session"), {"token": cluster.admin_token})
        check_sync(cluster, browser, Path(scratch, "folder"))
        print("ok: administrators and devices work while the provider is down")

        assert provider.issuer in cluster.shoal("oidc", "show", "ann-2")
        cluster.shoal("oidc", "unlink", "ann-2")
        browser.send("GET", cluster.api(0, "whoami"), status=401)
        cluster.shoal("oidc", "remove")
        assert json.loads(cluster.shoal("oidc", "show", "--json"))["provider"] is None
        print("ok: unlink and remove")
