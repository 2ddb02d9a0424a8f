"""From empty machines to a shared file, with the Debian package, systemd, Avahi and Chromium."""

import random
import re
import time

from harness.processes import eventually, run, wait_until

from machines.browser import Browser
from machines.containers import Lan
from machines.household import PASSWORD, SETUP, USER, Welcome, install, set_up_on_terminal, type_on, wait_until_safe

CLUSTER = "family"
KILLS = 3
# It is large enough to go to a blocks directory.
LETTER = random.Random(1).randbytes(100_000).hex()
# It has no cross-reference table, so only pdftotext can read it.
LEASE = """%PDF-1.4
1 0 obj <</Type /Catalog /Pages 2 0 R>> endobj
2 0 obj <</Type /Pages /Count 1 /Kids [3 0 R]>> endobj
3 0 obj <</Type /Page /Parent 2 0 R /Contents 4 0 R /Resources <</Font <</F 5 0 R>>>>>> endobj
4 0 obj <</Length 36>> stream
BT /F 12 Tf 50 50 Td (harbour) Tj ET
endstream endobj
5 0 obj <</Type /Font /Subtype /Type1 /BaseFont /Helvetica>> endobj
trailer <</Root 1 0 R>>
"""


def test_three_machines(suite):
    lan = Lan(suite)
    attic = lan.add_host("attic", has_avahi=True)
    cellar = lan.add_host("cellar")
    study = lan.add_host("study", has_avahi=True)
    hosts = [attic, cellar, study]
    cellar.add_disk("/mnt/old")
    for host in hosts:
        install(host)

    welcome = Welcome(set_up_on_terminal(attic, CLUSTER))
    assert welcome.url == f"https://{CLUSTER}.local:4780", welcome.url
    browser = Browser(suite, welcome.root)
    browser.step("acceptInvitation", welcome.invitation, PASSWORD)
    run(*welcome.login, stdin=PASSWORD)
    tickets = [run("shoal", "cluster", "invite").stdout.strip() for _ in range(2)]
    joins = {cellar: ["--join", tickets[0], "--blocks-dir", "/mnt/old"], study: ["--join", tickets[1]]}
    for host, flags in joins.items():
        type_on(host, *SETUP, *flags)
    wait_until_safe()
    print("three machines formed a cluster, with two commands each")

    check_failover(hosts, welcome, browser)
    for host in hosts:
        check_rerun(host, joins.get(host, []))
    check_content_search(browser)
    check_disk_replacement(cellar)
    check_sync_unit(study, welcome)
    token = attic.path("/var/lib/shoal/admin-token").read_text().strip()
    check_journals(hosts, [welcome.secret, token, PASSWORD], tickets)


def test_without_landlock(suite):
    host = Lan(suite).add_host("pi")
    host.has_landlock = False
    host.reboot()
    install(host)
    type_on(host, *SETUP, "--cluster", CLUSTER)
    host.path("/root/lease.pdf").write_text(LEASE)
    host.run("shoal", "upload", "/root/lease.pdf", "--to", "shoal://papers/")
    host.run("shoal", "bucket", "set", "papers", "--index-contents", "true")
    wait_until("a word in the PDF", lambda: "lease.pdf" in host.run("shoal", "search", "harbour").stdout, 0.5)

    # This leaves the unit as an earlier setup wrote it.
    host.path("/etc/systemd/system/shoald.service.d/10-setup.conf").unlink()
    host.run("systemctl", "daemon-reload")
    host.run("systemctl", "restart", "shoald")
    doctor = ["shoal", "--json", "doctor"]
    wait_until("the cause", lambda: "Landlock is unavailable" in host.run(*doctor, status=None).stdout, 0.5)


def check_failover(hosts, welcome, browser):
    bookmark = browser.step("createBucket", "letters")
    browser.step("upload", "letter.txt", LETTER)
    link = browser.step("share", "letter.txt")
    assert link.startswith(f"{welcome.url}/") and bookmark.startswith(f"{welcome.url}/"), (link, bookmark)

    def host_in_use():
        visit = browser.step("revisit", bookmark, "letter.txt", link)
        assert visit["text"] == LETTER
        return next(host for host in hosts if host.address == visit["address"])

    for number in range(KILLS):
        victim = host_in_use()
        role = "which had the name" if welcome.ready_address() == victim.address else "which no longer had the name"
        start = time.monotonic()
        victim.kill()
        wait_until("the name to lead to a ready peer", welcome.ready_address, 0.2)
        name_s = time.monotonic() - start
        assert host_in_use() is not victim
        browser_s = time.monotonic() - start
        print(f"killed {victim.name}, {role}: the name worked after {name_s:.1f} s, Chromium after {browser_s:.1f} s")
        browser.step("upload", f"note{number}.txt", f"written without {victim.name}")
        victim.boot()
        wait_until_safe()
        victim.run("systemctl", "is-active", "shoald")


def check_rerun(host, flags):
    def state():
        listing = ["find", "/etc/shoal", "/etc/systemd/system", "!", "-type", "d", "-printf", r"%p %m %u:%g %s %T@\n"]
        invocation = host.run("systemctl", "show", "--property=InvocationID", "shoald").stdout
        return {invocation, *host.run(*listing).stdout.splitlines()}

    with host.path("/etc/shoal/shoald.toml").open("a") as configuration:
        configuration.write("# Edited by the owner.\n")
    before = state()
    output = type_on(host, *SETUP, *flags)
    assert state() == before, state() ^ before
    assert "invitation?secret" not in output, "setup invited an administrator who has a password"
    print(f"a second set-up changed nothing on {host.name}")


def check_content_search(browser):
    for name, content in {"lease.pdf": LEASE, "memo.txt": "the harbour"}.items():
        browser.step("upload", name, content)
        wait_until(f"a word in {name}", lambda name=name: name in run("shoal", "search", "harbour").stdout, 0.5)
    print("pdftotext and the built-in parsers work under the systemd unit")


def check_disk_replacement(host):
    def has_blocks(directory):
        return host.run("find", directory, "-type", "f", "-size", "+63k").stdout

    assert has_blocks("/mnt/old")
    host.add_disk("/mnt/new")
    wait_until_safe()
    type_on(host, *SETUP, "--replace-disk", "/mnt/old", "--with", "/mnt/new", "--yes")
    wait_until_safe()
    assert has_blocks("/mnt/new")
    host.remove_disk("/mnt/old")
    wait_until_safe()
    host.run("systemctl", "is-active", "shoald")
    assert run("shoal", "cat", "letters/letter.txt").stdout == LETTER
    print(f"{host.name} replaced a disk, and booted without the old one")


def check_sync_unit(host, welcome):
    host.path("/srv/scans").mkdir()
    host.path("/etc/shoal/sync/scans.env").write_text(
        "SYNC_SOURCE=/srv/scans\nSYNC_DESTINATION=shoal://letters/scans\n"
    )
    host.run("sudo", "-u", "shoal-sync", "-H", *welcome.login, stdin=PASSWORD)
    host.run("systemctl", "enable", "--now", "shoal-sync@scans")
    for name in ("first", "second"):
        host.path(f"/srv/scans/{name}").write_text(name)
        command = ["shoal", "cat", f"letters/scans/{name}"]
        wait_until(f"the {name} scan", lambda command=command: run(*command, status=None).stdout, 0.5)
    print("shoal-sync@ uploaded new files")


def check_journals(hosts, secrets, tickets=()):
    for host in hosts:
        journal = host.journal()
        assert "daemon started" in journal
        for line in journal.splitlines():
            # sudo logs its command line. The ticket in it works only once.
            forbidden = secrets if re.search(r" sudo\[\d+\]:", line) else [*secrets, *tickets]
            assert not any(secret in line for secret in forbidden), f"the journal has a secret: {line}"


def test_neighbours(suite):
    """One cluster listens on port 443. A user without root then creates another with the same name."""
    lan = Lan(suite)
    ours = lan.add_host("ours")
    theirs = lan.add_host("theirs", has_avahi=True)
    install(ours)
    first = Welcome(type_on(ours, *SETUP, "--cluster", CLUSTER, "--port", "443"))
    assert first.url.removesuffix(":443") == f"https://{CLUSTER}.local", first.url

    install(theirs)
    theirs.run("loginctl", "enable-linger", USER)
    theirs.path(f"/etc/sudoers.d/{USER}").unlink()
    second = Welcome(type_on(theirs, "shoald", "setup", "--user", "--cluster", CLUSTER))
    assert re.fullmatch(rf"{CLUSTER}-\w{{6}}\.local", second.name), second.name

    theirs.reboot()
    wait_until("the user's service", lambda: second.ready_address() == theirs.address, 0.5)
    type_on(theirs, "systemctl", "--user", "is-active", "shoald")
    theirs.run("systemctl", "is-active", "shoald", status=3)
    # This outlasts the cached answer several times.
    for _ in range(15):
        addresses = run("getent", "ahostsv4", first.name).stdout
        assert {line.split()[0] for line in addresses.splitlines()} == {ours.address}, addresses
        time.sleep(1)
    eventually(lambda: run("curl", "-fsS", "--cacert", first.root, f"https://{first.name}/readyz"))
    (token,) = theirs.path(f"/home/{USER}").rglob("admin-token")
    check_journals([ours, theirs], [first.secret, second.secret, token.read_text().strip()])


def test_administration(suite):
    """Root needs no login and no configuration flag. Other users cannot use the socket."""
    host = Lan(suite).add_host("attic")
    install(host)
    type_on(host, *SETUP, "--cluster", CLUSTER)
    type_on(host, "sudo", "shoal", "doctor")
    assert "use sudo" in host.run("sudo", "-u", USER, "shoal", "ls", status=5).stderr
    host.run("chmod", "a+rwx", "/var/lib/shoal", "/var/lib/shoal/admin.sock")
    host.run("sudo", "-u", USER, "env", "SHOAL_DATA_DIR=/var/lib/shoal", "shoal", "ls", status=6)

    type_on(host, "sudo", "shoal", "cluster", "backup", "/root/backup")
    type_on(host, "sudo", "shoald", "uninstall", "--yes")
    host.run("systemctl", "is-enabled", "shoald", status=1)
    type_on(host, "sudo", "shoald", "recover", "--from", "/root/backup", "--yes")
    assert not host.run("find", "/var/lib/shoal", "!", "-user", "shoal").stdout
    type_on(host, *SETUP)
    assert "invitation?secret" in type_on(host, "sudo", "shoal", "user", "invite", "admin")


def test_loose_disk(suite):
    """The sandboxed service notices that its disk is unmounted, and uses it again without a restart."""
    host = Lan(suite).add_host("attic")
    host.add_disk("/mnt/usb")
    install(host)
    type_on(host, *SETUP, "--cluster", CLUSTER, "--blocks-dir", "/mnt/usb")
    invocation = ["systemctl", "show", "--property=InvocationID", "shoald"]
    before = host.run(*invocation).stdout
    host.run("mount", "--mkdir", "--bind", "--make-private", "/mnt/usb", "/mnt/unplugged")
    host.run("umount", "--lazy", "/mnt/usb")
    wait_until("the disk to fail", lambda: "a disk failed" in host.journal(), 0.5)
    host.run("mount", "--bind", "/mnt/unplugged", "/mnt/usb")
    wait_until("the disk to return", lambda: "a disk works again" in host.journal(), 0.5)
    assert "read_only" not in host.journal()
    assert host.run(*invocation).stdout == before
