"""Signs in to a local cluster through Debian's glewlwyd, starting on one peer and finishing on another.

glewlwyd gets a temporary database, a self-signed certificate and a loopback port.
"""

import json
import sqlite3
import ssl
import urllib.request
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from harness import certificates
from harness.cluster import QUIC, Cluster
from harness.network import fetch, free_port
from harness.processes import TIMEOUT_S, run, wait_until
from harness.suite import Suite

SCHEMA = Path("/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3")
CERTIFICATE = Path("tls.pem")
CLIENT_SECRET = "walrus-secret"
PASSWORD = "correct horse"
SETTINGS = """
port={port}
bind_address="127.0.0.1"
external_url="https://127.0.0.1:{port}"
api_prefix="api"
log_mode="console"
log_level="WARNING"
use_secure_connection=true
secure_connection_key_file="tls.key"
secure_connection_pem_file="tls.pem"
user_module_path="/usr/lib/glewlwyd/user"
client_module_path="/usr/lib/glewlwyd/client"
user_auth_scheme_module_path="/usr/lib/glewlwyd/scheme"
plugin_module_path="/usr/lib/glewlwyd/plugin"
database={{ type="sqlite3"; path="glewlwyd.db"; }};
"""


class Browser:
    """An HTTP client that keeps cookies, and uses neither proxies nor redirects."""

    def __init__(self, root: Path | None = CERTIFICATE) -> None:
        self.opener = urllib.request.OpenerDirector()
        self.opener.add_handler(urllib.request.HTTPHandler())
        self.opener.add_handler(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=root)))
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
    def __init__(self, suite: Suite) -> None:
        with closing(sqlite3.connect("glewlwyd.db")) as database:
            database.executescript(f"PRAGMA synchronous = OFF; {SCHEMA.read_text()}")
        certificates.create("tls", "-addext=subjectAltName=IP:127.0.0.1", "-addext=basicConstraints=critical,CA:FALSE")
        port = free_port()
        Path("glewlwyd.conf").write_text(SETTINGS.format(port=port))
        self.server = suite.start("glewlwyd", "glewlwyd", "--config-file=glewlwyd.conf")
        self.api = f"https://127.0.0.1:{port}/api"
        self.issuer = f"{self.api}/oidc"
        self.server.wait_until("listen", lambda: fetch(self.api, root=CERTIFICATE))
        self.admin = Browser()
        # The schema creates this administrator.
        self.admin.send("POST", f"{self.api}/auth/", {"username": "admin", "password": "password"})

    def plugin_with_new_key(self) -> dict[str, Any]:
        key = run("openssl", "genrsa", "2048").stdout
        claims = {"preferred_username": "username", "groups": "groups"}
        parameters = {
            "iss": self.issuer,
            "jwt-type": "rsa",
            "jwt-key-size": "256",
            "key": key,
            "cert": run("openssl", "rsa", "-pubout", stdin=key).stdout,
            "jwks-show": True,
            "auth-type-code-enabled": True,
            "auth-type-refresh-enabled": True,
            "access-token-duration": 3600,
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
            "authorization_type": ["code", "refresh_token"],
            "token_endpoint_auth_method": ["client_secret_basic"],
            "scope": [],
        }
        self.admin.send("POST", f"{self.api}/client/", client)
        self.add_user()

    def add_user(self) -> None:
        self.admin.send("POST", f"{self.api}/user/", {"username": "ann", "password": PASSWORD, "scope": ["openid"]})

    def rotate_key(self) -> None:
        self.admin.send("PUT", f"{self.api}/mod/plugin/oidc", self.plugin_with_new_key())
        self.admin.send("PUT", f"{self.api}/mod/plugin/oidc/reset")

    def set_groups(self, groups: list[str]) -> None:
        self.admin.send("PUT", f"{self.api}/user/ann", {"scope": ["openid"], "groups": groups})

    def authorize(self, url: str) -> dict[str, str]:
        """Sends the requests of glewlwyd's login page as ann, and returns the redirect's code and state."""
        browser = Browser()
        browser.send("POST", f"{self.api}/auth/", {"username": "ann", "password": PASSWORD})
        browser.send("PUT", f"{self.api}/auth/grant/shoal", {"scope": "openid"})
        target = browser.send("GET", f"{url}&g_continue", status=302)
        query = dict(parse_qsl(urlsplit(target).query))
        assert "code" in query, target
        return {"code": query["code"], "state": query["state"]}


def api(cluster: Cluster, peer: int, route: str) -> str:
    return f"{cluster.peers[peer].url}/api/v1/{route}"


def configure(cluster: Cluster, provider: Glewlwyd) -> None:
    cluster.shoal("cluster", "config", "--url", cluster.peers[1].url)
    cluster.shoal("group", "create", "team")
    cluster.shoal("user", "create", "ann")
    provider.set_up(cluster.query("oidc", "show")["redirect_uri"])
    secret = Path("client-secret")
    secret.write_text(f"{CLIENT_SECRET}\n")
    shown = cluster.shoal(
        *["oidc", "configure", "--issuer", provider.issuer, "--provider-ca", str(CERTIFICATE)],
        *["--client-id", "shoal", "--client-secret-file", secret.name, "--scopes", "openid"],
        *["--map-group", "Staff=team", "--default-quota", "1GB", "--no-required-group"],
    )
    assert provider.issuer in shown and CLIENT_SECRET not in shown, shown


def sign_in(cluster: Cluster, provider: Glewlwyd, expected_groups: list[str], name: str = "ann-2") -> Browser:
    browser = Browser()
    started = browser.send("POST", api(cluster, 0, "oidc/start"), {})
    user = browser.send("POST", api(cluster, 1, "oidc/finish"), provider.authorize(started["url"]))
    # The local user ann is somebody else.
    assert user["name"] == name and user["restricted"], user
    account = browser.send("GET", api(cluster, 2, f"users/{name}"))
    assert account["groups"] == expected_groups, account
    return browser


def check_sync(cluster: Cluster, browser: Browser, folder: Path) -> None:
    home = browser.send("GET", api(cluster, 0, "home"))["bucket"]
    created = browser.send("POST", api(cluster, 0, "tokens"), {}, status=201)
    assert created["expires"], "the token does not expire"
    folder.mkdir()
    (folder / "note.txt").write_text("hello")
    cluster.shoal("sync", folder, f"shoal://{home}/", token=created["token"])
    assert cluster.shoal("cat", f"{home}/note.txt", token=created["token"]) == "hello"


def renew_until(cluster: Cluster, route: str, text: str, **settings: str) -> None:
    """Saves the settings, which makes every renewal due, and waits until `route` shows `text`."""
    cluster.api("PATCH", "oidc/provider", settings)
    wait_until(text, lambda: text in json.dumps(cluster.api("GET", route)), interval_s=0.5)


def check_renewals(cluster: Cluster, provider: Glewlwyd, browser: Browser) -> None:
    renew_until(cluster, "oidc/provider", "the last renewal failed", client_secret="wrong")
    browser.send("GET", api(cluster, 0, "whoami"))
    provider.set_groups(["Staff"])
    renew_until(cluster, "users/ann-2", "team", client_secret=CLIENT_SECRET)
    provider.set_groups([])
    renew_until(cluster, "users/ann-2", "disabled_by", required_group="Staff")
    provider.set_groups(["Staff"])
    renew_until(cluster, "users/ann-2", "team")
    browser.send("GET", api(cluster, 0, "whoami"))
    # glewlwyd would go on renewing a user who is only disabled.
    provider.admin.send("DELETE", f"{provider.api}/user/ann")
    renew_until(cluster, "users/ann-2", "disabled_by")
    browser.send("GET", api(cluster, 0, "whoami"), status=401)

    # She returns with a new subject.
    provider.add_user()
    provider.set_groups(["Staff"])
    sign_in(cluster, provider, ["team"], "ann-3")
    cluster.shoal("oidc", "relink", "ann-2", "--from", "ann-3")
    sign_in(cluster, provider, ["team"])
    browser.send("GET", api(cluster, 0, "whoami"))


def main(suite: Suite) -> None:
    cluster = Cluster(suite, QUIC, size=3)
    provider = Glewlwyd(suite)
    configure(cluster, provider)
    provider.set_groups(["Staff", "Choir"])
    sign_in(cluster, provider, ["team"])
    provider.rotate_key()
    provider.set_groups(["Choir"])
    browser = sign_in(cluster, provider, [])
    print("ok: sign-in across peers, group mapping and key rotation")

    check_renewals(cluster, provider, browser)
    print("ok: the account follows the provider, and survives a wrong client secret")

    earlier = provider.issuer
    provider.issuer += "/"
    provider.rotate_key()
    options = ["--issuer", provider.issuer, "--client-secret-file", "client-secret", "--no-required-group"]
    cluster.shoal("oidc", "configure", *options)
    cluster.shoal("oidc", "relink", "--issuer", earlier)
    sign_in(cluster, provider, ["team"])
    print("ok: the account moves to a new issuer")

    provider.server.kill()
    renew_until(cluster, "oidc/provider", "discovery document")
    assert "the last renewal failed" in cluster.shoal("doctor", "--json", status=None)
    browser.send("POST", api(cluster, 0, "oidc/start"), {}, status=503)
    Browser().send("POST", api(cluster, 0, "session"), {"token": cluster.token})
    check_sync(cluster, browser, suite.directory / "folder")
    print("ok: administrators and devices work while the provider is down")

    assert provider.issuer in cluster.shoal("oidc", "show", "ann-2")
    cluster.shoal("oidc", "unlink", "ann-2")
    browser.send("GET", api(cluster, 0, "whoami"), status=401)
    cluster.shoal("oidc", "remove")
    assert cluster.query("oidc", "show")["provider"] is None
    print("ok: unlink and remove")
