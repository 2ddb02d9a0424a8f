"""Injects faults into three machines. The status, `doctor`, the console's data and the alerts must agree on each."""

import os
import re
import shlex
import shutil
import time
from contextlib import suppress
from pathlib import Path

from harness import certificates
from harness.cluster import Cluster, Peer
from harness.files import random_bytes
from harness.network import fetch
from harness.processes import eventually, run, wait_until

from machines.receivers import Http, Inbox, Smtp

# Gives a daemon the host name and the boot id of a machine of its own.
ON_OWN_MACHINE = """#!/bin/sh
name=${2#--name=}
cat /proc/sys/kernel/random/uuid >"$name.boot"
exec unshare --mount --uts sh -c 'mount --bind "$0.boot" /proc/sys/kernel/random/boot_id &&
    echo "$0" >/proc/sys/kernel/hostname && exec shoald "$@"' "$name" "$@"
"""
SYSTEM_DISK_BYTES = 512 << 20


class Machine(Peer):
    def disk_flags(self):
        return [f"--blocks-dir={self.data}-{disk}" for disk in ("one", "two")]

    def launch(self, *flags, program=""):
        super().launch(*self.disk_flags(), "--capacity=64MiB", *flags, program=Path("on-own-machine").resolve())

    def segments(self):
        return list(self.data.parent.glob(f"{self.name}-*/**/*.segment"))


class Home(Cluster):
    def __init__(self, suite, size, speedup=1):
        os.environ["SHOALD_TEST_ALERT_SPEEDUP"] = str(speedup)
        Path("on-own-machine").write_text(ON_OWN_MACHINE)
        Path("on-own-machine").chmod(0o755)
        super().__init__(suite, size=size)
        self.suite, self.last = suite, self.peers[-1]
        self.mail, self.web = Inbox("127.0.0.1", Smtp), Inbox("127.0.0.1", Http)
        self.mail.start()
        self.web.start()

    def new_peer(self, scope, name, number):
        machine = Machine(scope, name)
        for disk in ("one", "two"):
            Path(f"{machine.data}-{disk}").mkdir()
        return machine

    def add_mail(self):
        return self.query("alert", "add", f"smtp://{self.mail.authority}?to=ann@example.com,bob@example.com")

    def findings(self):
        """Returns the findings, once all views have the same."""
        status, doctor = self.api("GET", "status"), self.query("doctor", status=None)
        problems = [it for it in doctor["findings"] if it["severity"] != "ok"]
        assert problems == status["findings"], (problems, status["findings"])
        summary = status["safety"]["summary"]
        assert summary == doctor["safety"]["summary"] and summary in self.shoal("cluster", "status")
        assert ("nothing to do" in summary) == (not problems), (summary, problems)
        return problems

    def finding(self, check, text):
        found = [it for it in self.findings() if it["check"] == check and text in it["message"]]
        assert found, (check, text, self.findings())
        return found[0]

    def problems(self):
        """Returns the checks that have a finding, except those that a lone machine always has."""
        usual = ["copies", "lone-machine"] if len(self.peers) == 1 else []
        return [it["check"] for it in self.findings() if it["check"] not in usual]

    def assert_healthy(self):
        assert self.problems() == [], self.findings()
        self.shoal("doctor", *["--strict"] * (len(self.peers) > 1))

    def follow_advice(self, finding, start):
        """Runs the remedy's command that starts with these words."""
        command = re.search(f"`shoal ({start}[^`]*)`", finding["remedy"])
        assert command, finding
        self.shoal(*shlex.split(command[1]))


class HomeWithSmallSystemDisk(Home):
    """Has one on its last machine."""

    def __init__(self, suite, size, speedup):
        self.size = size
        super().__init__(suite, size, speedup)

    def new_peer(self, scope, name, number):
        machine = super().new_peer(scope, name, number)
        if number == self.size - 1:
            run("mount", "--mkdir", "-t", "tmpfs", "-o", f"size={SYSTEM_DISK_BYTES},mode=700", "tmpfs", machine.data)
            scope.stack.callback(run, "umount", "--lazy", machine.data)
            os.environ["SHOALD_TEST_DURABLE_DIR"] = str(machine.data)
        return machine


# Each fault is a generator. It yields its check, a part of its message and a part of the alert that ends it.
# It then gets the finding, and applies the remedy.


def machine_is_off(home):
    home.last.daemon.kill()
    yield "reachability", f"no response from {home.last.name}", "is no longer missing"
    home.last.start()


def two_machines_are_off(home):
    for peer in home.peers[1:]:
        peer.daemon.kill()
    yield "quorum", "no quorum", "respond again"
    for peer in home.peers[1:]:
        peer.start()


def disk_is_unplugged(home):
    disk = Path(f"{home.last.data}-two")
    home.last.daemon.stop()
    disk.rename("unplugged")
    home.last.start()
    yield "disks", f"{disk} on {home.last.name} is missing", "works again"
    home.last.daemon.stop()
    Path("unplugged").rename(disk)
    home.last.start()


def disk_corrupts_blocks(home):
    home.put("films/film", random_bytes("film", 16 << 20))
    eventually(home.assert_healthy)
    for segment in home.last.segments():
        with segment.open("r+b") as file:
            for offset in range(1 << 19, segment.stat().st_size, 1 << 20):
                byte = os.pread(file.fileno(), 1, offset)
                os.pwrite(file.fileno(), bytes([byte[0] ^ 1]), offset)
    home.shoal("scrub", "start", through=home.last)
    yield "disk-errors", "the disk or its cable is failing", f"Resolved on {home.last.name}: a disk keeps failing"
    wait_until("the scrub", lambda: home.api("GET", "status")["safety"]["settled"], 1)
    for finding in eventually(home.findings):
        # A count that is still incomplete ends by itself, which the caller checks.
        if finding["severity"] != "unknown":
            home.follow_advice(finding, "scrub acknowledge")


def disk_drops_out(home):
    disk = Path(f"{home.last.data}-two")

    def is_online():
        (member,) = (it for it in home.api("GET", "status")["peers"] if it["name"] == home.last.name)
        return member["stats"]["disks"][1]["state"] == "online"

    for _ in range(3):
        disk.rename("unplugged")
        wait_until("the dropout", lambda: not is_online(), 0.2)
        Path("unplugged").rename(disk)
        wait_until("the disk's return", is_online, 0.2)
    finding = yield "disk-errors", f"{disk} on {home.last.name} has had 3 dropouts", "Resolved on"
    home.follow_advice(finding, "scrub acknowledge")


def disk_loses_synced_blocks(home):
    home.put("films/cut", random_bytes("cut", 12 << 20))
    eventually(home.assert_healthy)
    home.last.daemon.stop()
    os.truncate(max(home.last.segments(), key=lambda segment: segment.stat().st_size), 100)
    home.last.start()
    finding = yield "disk-errors", "lost writes", "Resolved on"
    home.follow_advice(finding, "scrub acknowledge")


def system_disk_fills_up(home):
    ballast = home.last.data / "ballast"

    def leave_free(size):
        with ballast.open("ab") as file:
            os.posix_fallocate(file.fileno(), file.tell(), shutil.disk_usage(ballast).free - size)

    leave_free(SYSTEM_DISK_BYTES // 7)
    start = time.monotonic()
    eventually(lambda: home.finding("disk-space", f"the system disk of {home.last.name} is 8"))
    print(f"a system disk that passed 85% was a finding after {time.monotonic() - start:.1f} s")
    leave_free(25 << 20)
    full = f"the system disk of {home.last.name} is full"
    finding = yield "disk-space", full, "no longer short"
    assert home.problems() == [finding["check"]] and str(home.last.data) in finding["remedy"], home.findings()
    said = home.shoal("doctor", status=8) + home.shoal("cluster", "status")
    if len(home.peers) == 1:
        url, token = f"{home.last.url}/api/v1/objects/letters/refused", {"Authorization": f"Bearer {home.token}"}
        refusal = fetch(url, "PUT", body=random_bytes("refused", 500_000), headers=token)
        assert refusal.status == 507 and full in refusal.body.decode(), refusal
        said += refusal.body.decode()
    assert full in said and "trash" not in said, said
    ballast.unlink()
    eventually(lambda: home.put("letters/accepted", random_bytes("accepted", 500_000)))


def metadata_rots(home):
    peer = home.last
    for number in range(300):
        home.put(f"notes/{random_bytes(str(number), 200).hex()}", b"note")
    # A start moves the rows from the write-ahead log to a table. The peer must have had at most one restart before,
    # because a fourth table starts a compaction, and the daemon stops if that finds the damage.
    peer.daemon.stop()
    peer.start()
    peer.daemon.stop()
    # Of the two large tables, the first has the Raft log. The notes fill the middle of the second.
    table = max(table for table in (peer.data / "metadata").glob("*.sst") if table.stat().st_size > 100_000)
    with table.open("r+b") as file:
        offset = table.stat().st_size // 2
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1]), offset)
    peer.launch()
    finding = yield "disks", f"the metadata on the system disk of {peer.name} is corrupt", "works again"
    assert home.problems() == ["disks"], home.findings()
    assert not peer.is_ready() and "run `shoal doctor`" not in home.shoal("doctor", status=8)
    command = shlex.split(re.search("`shoald ([^`]*)`", finding["remedy"])[1])
    if command == ["--rejoin", "TICKET"]:
        ticket = home.shoal("cluster", "invite").strip()
        peer.daemon.stop()
        peer.start(f"--rejoin={ticket}")
    else:
        peer.daemon.stop()
        run("shoald", *command, f"--data-dir={peer.data}", *peer.disk_flags(), "--yes")
        peer.start("--reset-admin-token")
        wait_until("the new token", lambda: (peer.data / "admin-token").read_text().strip() != home.token, 0.2)
        home.token = (peer.data / "admin-token").read_text().strip()
        home.shoal("fsck")
        home.shoal("gc", "--resume")
        home.follow_advice(eventually(lambda: home.finding("deliveries", "are held")), "cluster config")


def check_disk_in_memory(home):
    """It raises no alert, because the owner chose that file system."""
    disk = Path(f"{home.last.data}-two")
    home.last.daemon.stop()
    disk.rename("real")
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", disk)
    home.suite.stack.callback(run, "umount", "--lazy", disk, status=None)
    run("cp", "-a", "real/.", disk)
    shutil.rmtree("real")
    home.last.start()
    eventually(lambda: home.finding("file-systems", f"{disk} on {home.last.name} can lose files"))
    safety = home.api("GET", "status")["safety"]
    assert safety["state"] != "safe" and "a reboot would erase" in safety["summary"], safety
    home.last.daemon.stop()
    run("cp", "-a", disk, "real")
    run("umount", disk)
    Path("real").replace(disk)
    home.last.start()
    eventually(home.assert_healthy)


def trash_fills_the_disks(home):
    home.shoal("cluster", "config", "--grace", "1s")
    home.shoal("bucket", "create", "videos", "--keep-deleted", "30d")
    home.put("videos/old", random_bytes("video", 56 << 20))
    home.shoal("rm", "videos/old")
    yield "disk-space", "of its capacity", "no longer short"
    home.follow_advice(eventually(lambda: home.finding("trash", "bucket videos")), "rm --deleted")


def system_disks_are_rolled_back(home):
    home.stop()
    for peer in home.peers:
        run("cp", "-a", peer.data, f"{peer.name}.image")
    home.start()
    eventually(lambda: home.put("letters/newer", b"newer"))
    eventually(home.assert_healthy)
    home.stop()
    for peer in home.peers:
        shutil.rmtree(peer.data)
        Path(f"{peer.name}.image").rename(peer.data)
    home.start("--moved")
    finding = yield "newer-names", "is ahead of the cluster's history", "Resolved on"
    home.follow_advice(finding, "gc --resume")


def files_are_lost(home):
    home.put("letters/letter", random_bytes("letter", 500_000))
    home.stop()
    segments = [segment for peer in home.peers for segment in peer.segments()]
    for segment in segments:
        segment.unlink()
    home.start()
    home.shoal("fsck", status=None)
    yield "replication", "lost blocks", "restored or deleted"
    home.shoal("fsck", "--delete-lost", status=None)


def certificate_is_overdue(home):
    def date(days):
        return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400))

    certificates.create("renewed", "-days", "90")
    authority = "[ca]\ndefault_ca=ca\ndatabase=index\nrand_serial=yes\npolicy=any\nx509_extensions=leaf\n"
    Path("ca.cnf").write_text(authority + "[any]\nO=optional\n[leaf]\nbasicConstraints=CA:FALSE\n")
    Path("index").touch()
    run("openssl", "req", "-new", "-key", "renewed.key", "-subj", "/O=old", "-out", "old.csr")
    signing = ["-batch", "-config", "ca.cnf", "-selfsign", "-keyfile", "renewed.key", "-md", "sha256", "-outdir", "."]
    dates = ["-startdate", date(-89), "-enddate", date(1)]
    run("openssl", "ca", *signing, *dates, "-notext", "-in", "old.csr", "-out", "served.pem")
    home.last.daemon.stop()
    home.last.launch("--tls-cert=served.pem", "--tls-key=renewed.key")
    yield "certificates", f"the certificate file of {home.last.name} expires", "no longer due"
    shutil.copy("renewed.pem", "served.pem")
    eventually(home.assert_healthy)
    home.last.daemon.stop()
    home.last.start()


def copy_is_over_its_limit(home):
    origin = Cluster(home.suite, prefix="origin")
    origin.put("docs/trip/plan", b"plan")
    origin.shoal("publish", "--folder", "docs/trip")
    home.shoal("friend", "add", origin.query("friend", "invite")["ticket"], "--as", "ann")
    eventually(lambda: home.shoal("follow", "add", "ann:docs/trip", "--to", "shoal://copies/ann", "--max-size", "1"))
    finding = yield "follows", "leaves no room", "no longer stalled"
    home.follow_advice(finding, "follow set")


def one_machine_cannot_send(home):
    home.mail.refused.add(f"{home.last.name}.localdomain")
    output = home.shoal("alert", "test", status=6)
    assert f"(from {home.last.name})" in output and "not welcome here" in output, output
    assert "not welcome" not in home.shoal("alert", "ls") + home.shoal("doctor")
    home.last.daemon.stop()
    home.last.start()
    finding = yield "alerts", f"{home.last.name} cannot send", "Resolved: alerts may not arrive"
    home.mail.refused.remove(f"{home.last.name}.localdomain")
    home.follow_advice(finding, "alert test")


def one_mailbox_is_closed(home):
    home.mail.messages.clear()
    home.mail.refused.add("ann@example.com")
    assert "ann@example.com it said" in home.shoal("alert", "test", status=6)
    assert home.mail.count("Test message") == 3
    finding = yield "alerts", "1 of 2 recipients got nothing", "Resolved: alerts may not arrive"
    home.mail.refused.remove("ann@example.com")
    home.follow_advice(finding, "alert test")


def check_faults(home, *faults):
    home.add_mail()
    eventually(lambda: home.put("letters/first", random_bytes("first", 500_000)))
    eventually(home.assert_healthy)
    for fault in faults:
        steps = fault(home)
        check, text, ending = next(steps)
        finding = eventually(lambda check=check, text=text: home.finding(check, text))
        wait_until(f"an alert with {text!r}", lambda text=text: home.mail.count(text), timeout_s=180)
        home.mail.messages.clear()
        with suppress(StopIteration):
            steps.send(finding)
        eventually(home.assert_healthy)
        wait_until("the end of the alert", lambda ending=ending: home.mail.count(ending), timeout_s=180)
        print(f"{fault.__name__}: {finding['message']}")


def test_failures(suite):
    machine_faults = [machine_is_off, two_machines_are_off, certificate_is_overdue, system_disks_are_rolled_back]
    disk_faults = [disk_is_unplugged, trash_fills_the_disks, disk_corrupts_blocks, files_are_lost]
    check_faults(Home(suite, 3, 30), *machine_faults, *disk_faults)


def test_every_disk_of_three_machines(suite):
    home = HomeWithSmallSystemDisk(suite, 3, 30)
    check_faults(home, system_disk_fills_up, disk_drops_out, disk_loses_synced_blocks, metadata_rots)
    check_disk_in_memory(home)


def test_every_disk_of_one_machine(suite):
    home = HomeWithSmallSystemDisk(suite, 1, 30)
    eventually(home.assert_healthy)
    # The views may differ while the first check of the copies ends.
    assert [it["check"] for it in eventually(home.findings)] == ["copies"]
    check_faults(home, system_disk_fills_up, disk_drops_out)
    # An unencrypted rescue copy has no receivers, so no alert reports the end.
    steps = metadata_rots(home)
    check, text, _ = next(steps)
    finding = eventually(lambda: home.finding(check, text))
    wait_until("the alert", lambda: home.mail.count(text), timeout_s=180)
    with suppress(StopIteration):
        steps.send(finding)
    eventually(home.assert_healthy)
    assert home.http("GET", "/api/v1/objects/letters/first") == random_bytes("first", 500_000)
    check_disk_in_memory(home)


def test_warnings(suite):
    """These raise an alert only after an hour."""
    check_faults(Home(suite, 3, 100), one_machine_cannot_send, one_mailbox_is_closed, copy_is_over_its_limit)


def test_lone_machine(suite):
    home = Home(suite, size=1)
    assert "cannot report its own death" in home.add_mail()["notice"]
    home.shoal("alert", "test")
    assert home.mail.count("cannot report its own death")
    eventually(lambda: home.finding("lone-machine", "death"))
    assert home.query("alert", "add", f"http://{home.web.authority}/up", "--format", "heartbeat")["notice"] is None
    assert not any(it["check"] == "lone-machine" for it in home.api("GET", "status")["findings"])
