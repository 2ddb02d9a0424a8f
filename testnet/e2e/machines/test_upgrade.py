"""The daemon and the client of the last release, together with this build."""

import shutil
from pathlib import Path
from unittest import SkipTest

from harness.files import MIB, random_bytes
from harness.processes import eventually, run, wait_until
from harness.suite import Suite
from two_way.computer import Computer, converge

from machines.homes import Home, befriend, make_folder
from machines.internet import Internet, Router
from machines.peers import Machines


def released(suite: Suite, variable: str) -> Path:
    if not (path := suite.caller_environment.get(variable)):
        raise SkipTest(f"{variable} names no released program")
    return suite.caller_directory / path


def test_rolling(suite):
    cluster = Machines(suite, program=released(suite, "SHOAL_RELEASED"))
    cluster.upload()
    cluster.restart_in_turn()
    cluster.restart_in_turn("--tls=auto")
    eventually(cluster.assert_certificates_are_healthy)


def test_access_survives(suite):
    """The release's setup and client make a cluster with their defaults, and everyone keeps what they had."""
    daemon, client = released(suite, "SHOAL_RELEASED"), released(suite, "SHOAL_RELEASED_CLIENT")
    home = Home(Internet(suite, loss_percent=0), "ann", program=daemon)
    machine = home.peers[0]
    access = {"SHOAL_ENDPOINT": machine.url, "SHOAL_CA_CERT": str(home.root)}

    def old(command, **options):
        return machine.run(client, *command.split(), SHOAL_TOKEN=home.token, **access, **options).strip()

    def readable():
        """Returns the buckets that each login can read, and those that are public."""
        found = {user: [] for user in ("wide", "narrow", "anyone")}
        for bucket in ("books", "letters", "album"):
            for user in ("wide", "narrow"):
                if machine.attempt("shoal", "cat", f"{bucket}/a/note", f"--profile={user}", status=None).stdout == "words":
                    found[user].append(bucket)
            if machine.run("curl", "-s", "--cacert", home.root, f"{machine.url}/public/{bucket}/a/note") == "words":
                found["anyone"].append(bucket)
        return found

    Path("note").write_text("words")
    for bucket in ("books", "letters", "album"):
        old(f"upload note --to shoal://{bucket}/a/note")
    old("publish --folder album/a/")
    for user, option in (("wide", ""), ("narrow", "--restricted")):
        old(f"user create {user} {option}")
        old(f"user passwd {user}", stdin="a long secret")
        login = ["login", machine.url, f"--user={user}", f"--profile={user}", f"--ca-cert={home.root}"]
        machine.run(client, *login, stdin="a long secret")
    old("grant books --user narrow --read")
    before = readable()
    assert before["wide"] == ["books", "letters", "album"] and before["anyone"] == ["album"], before
    assert "books" in before["narrow"] and "letters" not in before["narrow"], before

    machine.kill()
    machine.start()
    assert readable() == before
    home.shoal("cluster", "upgrade")
    assert readable() == before

    home.shoal("upload", "note", "--to", "shoal://later/note")
    machine.run("shoal", "cat", "later/note", "--profile=wide", status=3)
    home.shoal("bucket", "set", "later", "--private=false")
    assert machine.run("shoal", "cat", "later/note", "--profile=wide") == "words"
    wait_until("the finding", lambda: "wide can read" in home.shoal("doctor", "--json", status=None), 1)
    home.shoal("user", "set", "wide", "--restricted")
    assert "letters" not in readable()["wide"]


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


def test_client(suite):
    client = released(suite, "SHOAL_RELEASED_CLIENT")
    cluster = Machines(suite, "--tls=auto", size=1)
    run("shoal", "login", cluster.shoal("cluster", "ca", "--link").strip(), "--token", cluster.token)
    cluster.files |= use_client(client, "bucket")
    run(client, "cluster", "backup", "saved.backup")
    # The released client rewrites the profiles, and this build still reads them.
    run(client, "login", "--token", cluster.token)
    run("shoal", "ls")

    cluster.stop()
    cluster.recover("saved.backup", "--tls=auto")
    cluster.assert_files(cluster.peers)


def test_two_way_state(suite):
    """The released client takes turns with this build in one directory, and keeps the other's base."""
    client = released(suite, "SHOAL_RELEASED_CLIENT")
    cluster = Machines(suite, "--tls=auto", size=1)
    run("shoal", "login", cluster.shoal("cluster", "ca", "--link").strip(), "--token", cluster.token)
    run("shoal", "bucket", "create", "turns")
    Path("turns").mkdir()
    for number, program in enumerate([client, "shoal"] * 2):
        Path("turns", f"file{number - 1}").unlink(missing_ok=True)
        Path("turns", f"file{number}").write_text(str(number))
        run(program, "sync", "--two-way", "./turns", "shoal://turns")
        listing = run("shoal", "ls", "turns").stdout
        assert f"file{number}" in listing and f"file{number - 1}" not in listing, listing


def share_a_folder(suite: Suite, cluster: Machines) -> None:
    """A released client and this build each move and delete files that the other edits, in both orders."""
    old, new = (Computer(suite, name, "mixed/folder") for name in ("old", "new"))
    old.client = [released(suite, "SHOAL_RELEASED_CLIENT")]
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
    for number in range(4):
        assert new.read(f"{number}/renamed/edited") == b"edit of %d/folder/edited" % number


def test_two_way_folder(suite):
    share_a_folder(suite, Machines(suite, size=1))


def test_two_way_folder_on_released_peer(suite):
    share_a_folder(suite, Machines(suite, program=released(suite, "SHOAL_RELEASED"), size=1))


def test_released_cluster(suite):
    """A released cluster exchanges catalogs and files with this build, also with a home behind a router."""
    daemon = released(suite, "SHOAL_RELEASED")
    internet = Internet(suite)
    hub = Home(internet, "hub")
    ann = Home(Router(internet), "ann")
    befriend(hub, ann)
    old = Home(internet, "old", f"--bootstrap=/ip4/{hub.peers[0].host.address}/tcp/4779", program=daemon)
    folders = {home: make_folder(f"{home.name}files", 5, 3 * MIB) for home in (hub, ann, old)}
    for home in (hub, ann):
        home.publish(folders[home])
    old.shoal("upload", folders[old], "--to", "shoal://shared/oldfiles")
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
