"""Measures how long a user who is disabled at LemonLDAP::NG keeps access to three peers with default settings.

Needs Debian's liblemonldap-ng-portal-perl with its recommended packages, and libdbd-sqlite3-perl. The provider gets a
temporary configuration and a loopback port. It has no account states, so a filter on its user database applies them.
"""

import json
import sqlite3
import time
from contextlib import closing
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

from clients.oidc import CLIENT_SECRET, PASSWORD, Browser, api
from harness.cluster import QUIC, Cluster
from harness.network import fetch, free_port
from harness.processes import TIMEOUT_S, run, wait_until
from harness.suite import Suite

PORTAL = "/usr/share/lemonldap-ng/portal"
USERS = f"""
CREATE TABLE people AS SELECT 'ann' AS uid, '{PASSWORD}' AS password, 0 AS disabled;
CREATE VIEW enabled AS SELECT * FROM people WHERE NOT disabled;
"""


def change_users(script: str) -> None:
    with closing(sqlite3.connect("users.db")) as database:
        database.executescript(script)


def start_provider(suite: Suite, redirect_uri: str) -> str:
    """Returns the issuer."""
    change_users(USERS)
    address = f"127.0.0.1:{free_port()}"
    key = run("openssl", "genrsa", "2048").stdout
    storage = {"Directory": str(suite.directory), "LockDirectory": str(suite.directory)}
    client = {"ClientID": "shoal", "ClientSecret": CLIENT_SECRET, "RedirectUris": redirect_uri}
    client |= {"IDTokenSignAlg": "RS256", "RequirePKCE": "1", "AllowOffline": "1", "BypassConsent": "1"}
    settings = {
        "cfgNum": 1,
        "cfgDate": 1,
        "portal": f"http://{address}/",
        "domain": "127.0.0.1",
        "key": "walrus",
        "requireToken": 0,
        "portalDisplayRegister": 0,
        "locationRules": {},
        "globalStorageOptions": storage,
        "persistentStorageOptions": storage,
        "localSessionStorage": "",
        "authentication": "DBI",
        "userDB": "Same",
        "passwordDB": "Null",
        "dbiAuthChain": "dbi:SQLite:dbname=users.db",
        "dbiAuthTable": "enabled",
        "dbiAuthLoginCol": "uid",
        "dbiAuthPasswordCol": "password",
        "dbiExportedVars": {"uid": "uid"},
        "issuerDBOpenIDConnectActivation": 1,
        "oidcServicePrivateKeySig": key,
        "oidcServicePublicKeySig": run("openssl", "rsa", "-pubout", stdin=key).stdout,
        "oidcRPMetaDataExportedVars": {"shoal": {"preferred_username": "uid"}},
        "oidcRPMetaDataOptions": {"shoal": {f"oidcRPMetaDataOptions{name}": it for name, it in client.items()}},
    }
    Path("lmConf-1.json").write_text(json.dumps(settings))
    Path("portal.ini").write_text(
        "[all]\nlogger=Lemonldap::NG::Common::Logger::Std\nlogLevel=warn\n"
        f"[configuration]\ntype=File\ndirName={suite.directory}\n"
        f"[portal]\ntemplateDir={PORTAL}/templates\nstaticPrefix=/static\nlanguages=en\n"
    )
    command = ["plackup", "--listen", address, f"{PORTAL}/htdocs/index.psgi"]
    server = suite.start("lemonldap", *command, LLNG_DEFAULTCONFFILE=str(suite.directory / "portal.ini"))
    server.wait_until("listen", lambda: fetch(f"http://{address}/"))
    return f"http://{address}/"


def sign_in(cluster: Cluster) -> Browser:
    browser = Browser(root=None)
    url = browser.send("POST", api(cluster, 0, "oidc/start"), {})["url"]
    form = urlencode({"user": "ann", "password": PASSWORD}).encode()
    browser.opener.open(url.partition("oauth2/")[0], form, TIMEOUT_S).close()
    query = dict(parse_qsl(urlsplit(browser.send("GET", url, status=302)).query))
    browser.send("POST", api(cluster, 1, "oidc/finish"), {"code": query["code"], "state": query["state"]})
    return browser


def main(suite: Suite) -> None:
    cluster = Cluster(suite, QUIC, size=3)
    cluster.shoal("cluster", "config", "--url", cluster.peers[1].url)
    issuer = start_provider(suite, cluster.query("oidc", "show")["redirect_uri"])
    Path("secret").write_text(CLIENT_SECRET)
    cluster.shoal(
        *["oidc", "configure", "--issuer", issuer, "--client-id", "shoal", "--client-secret-file", "secret"],
        *["--scopes", "openid profile email offline_access", "--no-required-group"],
    )
    browser = sign_in(cluster)

    def expiry() -> object:
        return cluster.api("GET", "users/ann/oidc")["identity"]["expires"]

    first = expiry()
    token = browser.send("POST", api(cluster, 0, "tokens"), {}, status=201)["token"]

    def statuses() -> set[int]:
        headers = {"Authorization": f"Bearer {token}"}
        return {fetch(api(cluster, peer, "whoami"), headers=headers).status for peer in range(3)}

    # The worst moment to leave is just after a renewal.
    wait_until("a renewal", lambda: expiry() != first)
    assert statuses() == {200}
    change_users("UPDATE people SET disabled = 1")
    started = time.monotonic()
    wait_until("the refusal", lambda: statuses() == {401}, 1, timeout_s=900)
    print(f"a user who was disabled at the provider lost access after {time.monotonic() - started:.0f} s")
    browser.send("GET", api(cluster, 0, "whoami"), status=401)

    change_users("UPDATE people SET disabled = 0")
    sign_in(cluster)
    wait_until("the token to work again", lambda: statuses() == {200})
