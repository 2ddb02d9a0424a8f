"""Clusters tell their owner of failures, by e-mail and over HTTP."""

import json
import os
import random
import time
from pathlib import Path

from harness.cluster import Cluster
from harness.processes import wait_until
from harness.suite import Suite

from machines.containers import SUBNET, Host, Lan
from machines.household import SETUP, install, type_on
from machines.receivers import Http, Inbox, Smtp

LAPTOP = f"{SUBNET}.1"
SECRET = "kept-out-of-logs"


def test_alert_delivery(suite: Suite) -> None:
    """Every format and kind of TLS carries an alert. This needs no containers."""
    os.environ["SHOALD_TEST_ALERT_SPEEDUP"] = "30"
    cluster = Cluster(suite, size=3)
    starttls, smtps, web = (Inbox("127.0.0.1", handler) for handler in (Smtp, Smtp, Http))
    for inbox in (starttls, smtps, web):
        inbox.start(only_tls=inbox is not starttls)

    for inbox, url in [
        (starttls, f"smtp://ann:{SECRET}@{starttls.authority}?to=ann@example.com&tls=starttls"),
        (smtps, f"smtps://ann:{SECRET}@{smtps.authority}?to=ann@example.com"),
        (web, f"https://:{SECRET}@{web.authority}/topic"),
    ]:
        untrusted = cluster.query("alert", "add", url)["id"]
        assert "certificate" in cluster.shoal("alert", "test", untrusted, status=None) and not inbox.logins
        cluster.shoal("alert", "rm", untrusted)
        cluster.shoal("alert", "add", "-", "--receiver-ca", inbox.root, stdin=url)
    for path in ("hooks/slack", "api/webhooks/1/discord"):
        cluster.shoal("alert", "add", f"https://{web.authority}/{path}", "--receiver-ca", web.root)
    cluster.shoal("alert", "test")
    assert starttls.logins == smtps.logins == {f"\0ann\0{SECRET}"} and web.logins == {f":{SECRET}"}
    assert "[Shoal family]" in json.loads(web.bodies_by_path["/hooks/slack"])["text"]
    assert "[Shoal family]" in json.loads(web.bodies_by_path["/api/webhooks/1/discord?wait=true"])["content"]

    leader = cluster.leader()
    leader.daemon.kill()
    text = f"Machine {leader.name} is offline"
    wait_until(repr(text), lambda: starttls.count(text) and smtps.count(text) and web.count(text) >= 3)


def test_deferred_recipient(suite: Suite) -> None:
    """Only the recipient whom the mail server deferred gets the alert again."""
    os.environ["SHOALD_TEST_ALERT_SPEEDUP"] = "30"
    cluster = Cluster(suite, size=3)
    mail = Inbox("127.0.0.1", Smtp)
    mail.deferred.add("bob@example.com")
    mail.start()
    cluster.shoal("alert", "add", f"smtp://{mail.authority}?to=ann@example.com,bob@example.com")
    cluster.peers[2].daemon.kill()
    wait_until("both recipients", lambda: mail.count("is offline") >= 2)
    assert mail.recipients[:2] == ["ann@example.com", "bob@example.com"], mail.recipients


def test_slow_confirmation(suite: Suite) -> None:
    """A mail server that takes its time gets one copy."""
    os.environ["SHOALD_TEST_ALERT_SPEEDUP"] = "30"
    cluster = Cluster(suite, size=3)
    mail = Inbox("127.0.0.1", Smtp)
    mail.confirmation_delay_s = 25
    mail.start()
    cluster.shoal("alert", "add", f"smtp://{mail.authority}?to=ann@example.com")
    cluster.peers[2].daemon.kill()
    wait_until("the alert", lambda: mail.count("is offline"))
    time.sleep(35)
    # The other peer cannot know of a delivery that is still unconfirmed. Its copy has the same Message-ID.
    assert mail.count("is offline") <= 2 and len(mail.message_ids) == 1, (mail.messages, mail.message_ids)


def test_alerts_arrive(suite: Suite) -> None:
    check_alerts(suite, speedup=3)


def full_test_alert_delays(suite: Suite) -> None:
    check_alerts(suite, speedup=1)


def shoal(host: Host, *arguments: str) -> str:
    return str(type_on(host, "sudo", "shoal", *arguments))


def set_up(suite: Suite, speedup: int) -> list[Host]:
    lan = Lan(suite)
    hosts = [lan.add_host(name) for name in ("attic", "cellar", "study")]
    for host in hosts:
        drop_in = host.path("/usr/lib/systemd/system/shoald.service.d/alerts.conf")
        drop_in.write_text(f"[Service]\nEnvironment=SHOALD_TEST_ALERT_SPEEDUP={speedup}\n")
        install(host)
    type_on(hosts[0], *SETUP, "--cluster", "family")
    for host in hosts[1:]:
        type_on(host, *SETUP, "--join", shoal(hosts[0], "cluster", "invite").split()[0])
    wait_until("three voters", lambda: shoal(hosts[0], "--json", "cluster", "status").count('"voter"') == 3, 1)
    return hosts


def add_receivers(host: Host) -> tuple[Inbox, Inbox]:
    mail = Inbox(LAPTOP, Smtp)
    web = Inbox(LAPTOP, Http)
    host.path("/etc/mail.crt").write_text(mail.root.read_text())
    url = f"smtp://ann:{SECRET}%2F@{mail.authority}?to=ann@example.com"
    shoal(host, "alert", "add", url, "--receiver-ca", "/etc/mail.crt")
    shoal(host, "alert", "add", f"http://{web.authority}/{SECRET}")
    shoal(host, "alert", "add", f"http://{web.authority}/{SECRET}", "--format", "heartbeat")
    return mail, web


def check_alerts(suite: Suite, speedup: int) -> None:
    hosts = set_up(suite, speedup)
    mail, web = add_receivers(hosts[0])
    suite.stack.callback(lambda: Path("mail.log").write_text("\n\n".join(mail.messages)))
    mail.start()
    assert hosts[0].run("shoal", "alert", "test", status=None).returncode, "the HTTP receiver is still down"
    assert mail.count("Test message") == 3 and mail.logins == {f"\0ann\0{SECRET}/"}

    def expect(text: str, *inboxes: Inbox) -> None:
        started = time.monotonic()
        wait_until(repr(text), lambda: all(inbox.count(text) for inbox in inboxes))
        print(f"{text!r} arrived after {time.monotonic() - started:.0f} s")

    hosts[1].reboot()
    status = json.loads(shoal(hosts[0], "--json", "cluster", "status"))
    names = {peer["peer_id"]: peer["name"] for peer in status["peers"]}
    # The second machine to die is the one that sent the first message.
    order = [names[peer] for peer in sorted(names, key=lambda peer: (peer != status["leader"], peer))]
    leader, second, last = sorted(hosts, key=lambda host: order.index(host.name))
    leader.kill()
    expect(f"Machine {leader.name} is offline", mail)
    wait_until("a failed delivery", lambda: "refused" in shoal(last, "alert", "ls"), 1)
    web.start()
    expect(f"Machine {leader.name} is offline", web)
    second.kill()
    expect("no quorum", mail, web)
    shoal(last, "alert", "test")
    leader.boot()
    second.boot()
    expect("Enough machines respond again", mail, web)
    expect(f"Machine {leader.name} is no longer missing", mail, web)
    wait_until("a heartbeat besides the test", lambda: web.heartbeats > 1)

    assert mail.count("is offline") == mail.count(f"{leader.name} is offline"), mail.messages
    assert all(mail.count(text) <= 2 for text in ("is offline", "no quorum", "respond again")), mail.messages

    lose_a_file(hosts)
    expect("Files are lost", mail, web)
    outputs = [shoal(last, "--json", *command.split()) for command in ("alert ls", "audit", "cluster status")]
    for output in outputs + [host.journal("--unit=shoald") for host in hosts]:
        assert SECRET not in output and "alert_ledger" not in output, output


def lose_a_file(hosts: list[Host]) -> None:
    hosts[0].path("/etc/letter").write_bytes(random.Random(1).randbytes(500_000))
    shoal(hosts[0], "upload", "/etc/letter", "--to", "shoal://letters/letter")
    for host in hosts:
        host.run("systemctl", "stop", "shoald")
        host.run("find", "/var/lib/shoal", "-name", "*.segment", "-delete")
    for host in hosts:
        host.run("systemctl", "start", "--no-block", "shoald")
