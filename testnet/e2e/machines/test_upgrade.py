"""Released daemons and clients, together with this build."""

import os
from pathlib import Path
from unittest import SkipTest

from harness.files import random_bytes
from harness.processes import eventually, run

from machines.peers import Machines


def released(suite, variable):
    if not (paths := suite.caller_environment.get(variable)):
        raise SkipTest(f"{variable} names no released program")
    return [suite.caller_directory / path for path in paths.split(os.pathsep)]


def level(cluster):
    return cluster.query("cluster", "config")["feature_level"]


def test_rolling(suite):
    [daemon] = released(suite, "SHOAL_RELEASED")
    cluster = Machines(suite, program=daemon)
    cluster.upload()
    before = level(cluster)
    print(f"starting on {daemon}, at feature level {before}")
    cluster.restart_in_turn()
    # The command is refused until the leader has heard from the restarted peer.
    eventually(lambda: cluster.shoal("cluster", "upgrade"))
    assert level(cluster) > before
    cluster.restart_in_turn("--tls=auto")
    eventually(cluster.assert_certificates_are_healthy)


def use_client(client, bucket):
    """Runs everyday commands with the saved login."""
    files = {"note": b"a note", "photo": random_bytes(bucket, 3_000_000)}
    Path(bucket).mkdir()
    for name, content in files.items():
        Path(bucket, name).write_bytes(content)
    run(client, "bucket", "create", bucket)
    run(client, "sync", f"./{bucket}", f"shoal://{bucket}")
    run(client, "sync", f"shoal://{bucket}", f"./{bucket}-copy")
    assert {name: Path(f"{bucket}-copy", name).read_bytes() for name in files} == files
    assert "photo" in run(client, "ls", bucket).stdout
    for command in ("cluster status", "cluster config", "repair status", "top --json", "fsck", "search note"):
        run(client, *command.split())
    return {f"{bucket}/{name}": content for name, content in files.items()}


def test_clients(suite):
    clients = released(suite, "SHOAL_RELEASED_CLIENTS")
    cluster = Machines(suite, "--tls=auto", size=1)
    assert level(cluster) >= 5
    link = cluster.shoal("cluster", "ca", "--link").strip()
    for number, client in enumerate(clients):
        print(run(client, "--version").stdout.strip())
        run("shoal", "login", link, "--token", cluster.token)
        cluster.files |= use_client(client, f"bucket{number}")
        run(client, "cluster", "backup", "saved.backup", "--force")
        # The older client rewrites the profiles, and this build still reads them.
        run(client, "login", "--token", cluster.token)
        run("shoal", "ls")

        cluster.stop()
        cluster.recover("saved.backup", "--tls=auto")
        cluster.assert_files(cluster.peers)
