"""A machine or a client that is absent, frozen or slow costs the others little."""

import os
import signal
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from harness.cluster import Cluster, Peer
from harness.files import MIB, random_bytes
from harness.processes import eventually, run, wait_until
from harness.suite import Suite

from machines.homes import Home
from machines.internet import PUBLIC, Internet
from machines.names import Names
from machines.peers import PORT


def test_pulled_cable(suite: Suite) -> None:
    """A machine that saves a file each second is unplugged for longer than an upload session lasts."""
    home = Home(Internet(suite, loss_percent=0), "ann", size=3)
    desk, saved, is_done = home.peers[0], [], threading.Event()

    def save() -> None:
        while not is_done.wait(1):
            with suppress(AssertionError, OSError):
                home.http("PUT", "/api/v1/objects/notes/diary", str(time.time()).encode(), through=desk)
                saved.append(time.monotonic())

    suite.stack.callback(is_done.set)
    threading.Thread(target=save, daemon=True).start()
    wait_until("some uploads", lambda: len(saved) > 2)
    desk.host.unplug()
    time.sleep(70)
    desk.host.plug_in()
    start, count = time.monotonic(), len(saved)
    # An ended session would refuse uploads for minutes.
    time.sleep(45)
    assert len(saved) > count, "the machine accepts no upload"
    print(f"the first upload succeeded {saved[count] - start:.1f} s after the cable was back")


@contextmanager
def starved(peer: Peer) -> Iterator[None]:
    """Lets a peer run for 10 ms in every 200."""
    is_done = threading.Event()

    def throttle() -> None:
        while not is_done.wait(0.01):
            peer.daemon.process.send_signal(signal.SIGSTOP)
            time.sleep(0.19)
            peer.daemon.process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        is_done.set()
        thread.join()


def count_requests(cluster: Cluster, without: Peer, seconds: float) -> int:
    """Writes and reads a small file through each of the other peers in turn."""
    count, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        for peer in (peer for peer in cluster.peers if peer is not without):
            with suppress(AssertionError):
                cluster.http("PUT", f"/api/v1/objects/load/{count}", os.urandom(1000), through=peer)
                cluster.http("GET", f"/api/v1/objects/load/{count}", through=peer)
                count += 2
    return count


def test_starved_leader(suite: Suite) -> None:
    cluster = Cluster(suite, size=3)
    leader = cluster.leader()
    follower = next(peer for peer in cluster.peers if peer is not leader)
    with starved(follower):
        with_follower = count_requests(cluster, follower, 60)
    time.sleep(8)
    leader = cluster.leader()
    with starved(leader):
        with_leader = count_requests(cluster, leader, 60)
        assert cluster.leader() is not leader
    print(f"requests with a starved leader: {with_leader}, {with_leader / with_follower:.2f} of those with a follower")


def test_suspended_holder(suite: Suite) -> None:
    """The gateway has read nothing yet, so it cannot tell which holders are slow."""
    cluster = Cluster(suite, size=4)
    content = random_bytes("video", 32 * MIB)
    cluster.http("PUT", "/api/v1/objects/box/video", content)
    leader = cluster.leader()
    gateway, desktop = [peer for peer in cluster.peers[1:] if peer is not leader][:2]
    desktop.daemon.process.send_signal(signal.SIGSTOP)
    suite.stack.callback(desktop.daemon.process.send_signal, signal.SIGCONT)
    start = time.monotonic()
    assert cluster.http("GET", "/api/v1/objects/box/video", through=gateway) == content
    print(f"the download took {time.monotonic() - start:.1f} s")


def test_stalled_downloads(suite: Suite) -> None:
    """One user's clients stop reading, and another user still gets their files."""
    cluster = Cluster(suite)
    peer, content = cluster.peers[0], random_bytes("video", 32 * MIB)
    cluster.http("PUT", "/api/v1/objects/box/video", content)
    cluster.api("POST", "users", {"name": "eve"})
    cluster.shoal("grant", "box", "--user=eve", "--read")
    token = cluster.api("POST", "tokens", {"user": "eve"})["token"]
    request = f"GET /api/v1/objects/box/video HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n\r\n"
    statuses = []
    with ExitStack() as clients:
        for _ in range(260):
            client = clients.enter_context(socket.create_connection((peer.address, peer.port)))
            client.sendall(request.encode())
            statuses.append(client.recv(12)[-3:])
        assert set(statuses) == {b"200", b"429"}, statuses
        assert cluster.http("GET", "/api/v1/objects/box/video") == content


def full_test_unread_download_ends(suite: Suite) -> None:
    cluster = Cluster(suite)
    peer = cluster.peers[0]
    cluster.http("PUT", "/api/v1/objects/box/video", random_bytes("video", 64 * MIB))
    headers = f"host: localhost\r\nauthorization: Bearer {cluster.token}\r\n\r\n"
    with socket.create_connection((peer.address, peer.port)) as client:
        client.sendall(f"GET /api/v1/objects/box/video HTTP/1.1\r\n{headers}".encode())
        assert client.recv(12).endswith(b"200")
        start, own_end = time.monotonic(), f"sport = :{peer.port} and dport = :{client.getsockname()[1]}"
        wait_until("the peer to close its end", lambda: not run("ss", "--tcp", "--no-header", own_end).stdout, 5)
    print(f"the peer closed the connection after {time.monotonic() - start:.0f} s")


def test_former_voters_start_first(suite: Suite) -> None:
    """Two of five machines lose their votes while they are off, and then start with only one voter."""
    cluster = Cluster(suite, size=5)

    def voters() -> int:
        return cluster.api("GET", "status")["health"]["voters"]

    wait_until("five voters", lambda: voters() == 5, 1)
    first, *missing = cluster.peers[:3]
    early = cluster.peers[3:]
    for peer in early:
        peer.daemon.kill()
    wait_until("three voters", lambda: voters() == 3, 1)
    for peer in cluster.running():
        peer.daemon.kill()
    for peer in (first, *early):
        peer.launch()

    def check() -> None:
        for peer in (first, *early):
            status = cluster.shoal("cluster", "status", through=peer, status=None)
            assert f"{missing[0].name} or {missing[1].name}" in status, status

    eventually(check, 1)


def test_dead_name_server(suite: Suite) -> None:
    """The client's first name server never responds, so each lookup takes longer than a connection may."""
    internet = Internet(suite, loss_percent=0)
    names = Names(internet)
    home = Home(internet, "ann", f"--tls-name=ann.example.net,{PUBLIC}.10")
    machine = home.peers[0]
    machine.url = f"https://{names.add('ann', internet)}:{PORT}"
    names.redirect(internet, machine.host.address)
    with machine.on_machine(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 53))
        Path("resolv.conf").write_text(f"nameserver 127.0.0.1\nnameserver {internet.gateway_address}\n")
        assert home.query("cluster", "status")["id"] == home.id
        assert silent.recv(1500, socket.MSG_DONTWAIT), "the client asked the dead server first"
