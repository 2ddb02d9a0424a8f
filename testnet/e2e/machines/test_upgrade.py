"""Released daemons and clients, together with this build."""

import os
import shutil
from pathlib import Path
from unittest import SkipTest

from harness.files import MIB, random_bytes
from harness.processes import eventually, run
from harness.suite import Suite
from two_way.computer import Computer, Files, converge

from machines.homes import Home, befriend, make_folder
from machines.internet import Internet, Router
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
    # The last release may already be at this build's level.
    assert level(cluster) == cluster.query("cluster", "config")["latest_feature_level"] >= before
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


def test_two_way_state(suite):
    """Each release with two-way sync takes turns with this build in one directory, and keeps the other's base."""
    last, *older = released(suite, "SHOAL_RELEASED_CLIENTS")
    clients = [last, *(client for client in older if "--two-way" in run(client, "sync", "--help").stdout)]
    cluster = Machines(suite, "--tls=auto", size=1)
    run("shoal", "login", cluster.shoal("cluster", "ca", "--link").strip(), "--token", cluster.token)
    for index, client in enumerate(clients):
        turns = f"turns{index}"
        run("shoal", "bucket", "create", turns)
        Path(turns).mkdir()
        for number, program in enumerate([client, "shoal"] * 2):
            Path(turns, f"file{number - 1}").unlink(missing_ok=True)
            Path(turns, f"file{number}").write_text(str(number))
            run(program, "sync", "--two-way", f"./{turns}", f"shoal://{turns}")
            listing = run("shoal", "ls", turns).stdout
            assert f"file{number}" in listing and f"file{number - 1}" not in listing, listing


def share_a_folder(suite: Suite, cluster: Machines, client: Path) -> Files:
    """A released client and this build each move and delete files that the other edits, in both orders."""
    old, new = (Computer(suite, name, "mixed/folder") for name in ("old", "new"))
    old.client = [client]
    for computer in (old, new):
        computer.shoal("login", *cluster.urls(), stdin=cluster.token)
    contents = []
    for number, (mover, editor) in enumerate([(old, new), (new, old)] * 2):
        edited = [f"{number}/{name}" for name in ("folder/edited", "moved", "deleted", "both")]
        kept = f"{number}/folder/kept"
        mover.write({name: name.encode() for name in (*edited, kept)})
        converge(mover, editor)
        edits = {name: f"edit of {name}".encode() for name in (*edited, f"{number}/folder/new")}
        editor.write(edits)
        mover.rename(f"{number}/folder", f"{number}/renamed")
        mover.rename(f"{number}/moved", f"{number}/elsewhere")
        mover.delete(f"{number}/deleted")
        mover.write({f"{number}/both": b"rival %d" % number})
        converge(*((mover, editor) if number < 2 else (editor, mover)))
        contents += [*edits.values(), kept.encode(), b"rival %d" % number]
        old.assert_keeps(*contents)
    # Equal content is no reason for this build to move work.
    old.write({"Smith/form": b"form", "Smith/empty": b""})
    converge(old, new)
    work = {"Smith/form": b"filled in", "Smith/contract": b"contract"}
    new.write(work)
    shutil.copytree(old.folder / "Smith", old.folder / "Jones")
    shutil.rmtree(old.folder / "Smith")
    converge(old, new, old.files() | work)
    # Each client also continues from the other's state.
    old.client, new.client = new.client, old.client
    converge(old, new, old.files())
    return new.files()


def test_two_way_folder(suite):
    last, *_ = released(suite, "SHOAL_RELEASED_CLIENTS")
    files = share_a_folder(suite, Machines(suite, size=1), last)
    for number in range(4):
        assert files[f"{number}/renamed/edited"] == b"edit of %d/folder/edited" % number


def test_two_way_folder_with_earlier_client(suite: Suite) -> None:
    """The release before the last has no late edits, so an edit that it makes need not follow a move."""
    _, *older = released(suite, "SHOAL_RELEASED_CLIENTS")
    if not older:
        raise SkipTest("SHOAL_RELEASED_CLIENTS names only one client")
    files = share_a_folder(suite, Machines(suite, size=1), older[0])
    # In these two turns, this build is the one that meets the other's changes.
    for number in (0, 3):
        assert files[f"{number}/renamed/edited"] == b"edit of %d/folder/edited" % number


def test_two_way_folder_on_released_peer(suite):
    [daemon] = released(suite, "SHOAL_RELEASED")
    last, *_ = released(suite, "SHOAL_RELEASED_CLIENTS")
    share_a_folder(suite, Machines(suite, program=daemon, size=1), last)


def test_released_cluster(suite):
    """A released cluster exchanges catalogs and files with this build, although it hears of relay addresses."""
    [daemon] = released(suite, "SHOAL_RELEASED")
    # Version 0.4 cannot fetch large blocks over a slow uplink.
    internet = Internet(suite, down_mbit=100, up_mbit=100, loss_percent=0)
    hub = Home(internet, "hub")
    ann = Home(Router(internet), "ann")
    befriend(hub, ann)
    old = Home(internet, "old", f"--bootstrap=/ip4/{hub.peers[0].host.address}/tcp/4779", program=daemon)
    folders = {home: make_folder(f"{home.name}files", 5, 3 * MIB) for home in (hub, ann, old)}
    for home in (hub, ann):
        home.publish(folders[home])
    old.shoal("upload", folders[old], "--to", "shared/oldfiles")
    old.shoal("publish", "--recursive", "shared/oldfiles/")

    for reader, origin in [(old, hub), (hub, old), (ann, old)]:
        for hit in reader.find(folders[origin].name, 5):
            reader.shoal("download", hit["cid"], "-o", "copy")
            assert Path("copy").read_bytes() == Path(hit["key"]).read_bytes(), hit
            Path("copy").unlink()
    ann.follow(old.id, folders[old])
    ann.wait_for_copy(folders[old])
    hub.shoal("rm", "shared/hubfiles/0/0.bin")
    old.find("hubfiles", 4)
