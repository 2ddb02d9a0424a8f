"""Clusters that `shoald setup` makes on the emulated internet, and what their owners type."""

import os
import re
import shutil
import signal
from pathlib import Path

from harness.cluster import Cluster
from harness.files import assert_same, files_in, random_bytes
from harness.processes import eventually, run

from machines.browser import Browser
from machines.household import PASSWORD
from machines.internet import Host
from machines.peers import PORT


class Machine:
    has_tls = True

    def __init__(self, network, name, program, *flags):
        self.name = name
        self.host = Host(network)
        self.url = f"https://{self.host.address}:{PORT}"
        self.directory = network.suite.directory / name
        state = self.directory / ".local/state/shoal"
        state.mkdir(parents=True)
        (state / "shoald.log").symlink_to(self.directory.with_suffix(".log"))
        self.welcome = self.start(program, f"--name={name}", *flags)
        network.suite.stack.callback(self.kill)

    def start(self, program="shoald", *flags):
        output = self.run(program, "setup", "--user", "--no-service", *flags)
        self.pid = int((self.directory / ".local/state/shoal/shoald.pid").read_text())
        return output

    def on_machine(self):
        return self.host.entered()

    def attempt(self, *command, **options):
        with self.on_machine():
            return run(*command, HOME=str(self.directory), **options)

    def run(self, *command, **options):
        return self.attempt(*command, **options).stdout

    def kill(self):
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
            # As process 1, the test has adopted the daemon.
            os.waitpid(self.pid, 0)
            self.pid = None

    def destroy(self):
        """Leaves the network first, because a machine that loses power does not close its connections."""
        self.host.unplug()
        self.kill()
        shutil.rmtree(self.directory)


class Home(Cluster):
    def __init__(self, network, name, *flags, size=1, program="shoald"):
        self.network = network
        self.name = name
        first = Machine(network, f"{name}0", program, f"--cluster={name}", *flags)
        self.peers = [first]
        self.token = (first.directory / ".local/share/shoal/admin-token").read_text().strip()
        self.root = Path(f"{name}.crt").absolute()
        first.run("curl", "-fsS", "-o", self.root, f"http://{first.host.address}:{PORT}/ca.crt")
        self.id = self.api("GET", "cluster")["id"]
        self.api("PATCH", "cluster/options", {"audience": "everyone"})
        for number in range(1, size):
            ticket = self.shoal("cluster", "invite").strip()
            self.peers.append(Machine(network, f"{name}{number}", program, f"--join={ticket}", *flags))
        self.wait_for_voters()

    def running(self):
        return [peer for peer in self.peers if peer.pid]

    def attempt(self, *arguments, **options):
        """Runs the client, and returns its status and both outputs."""
        peer = self.running()[0]
        access = {"SHOAL_ENDPOINT": peer.url, "SHOAL_TOKEN": self.token}
        return peer.attempt("shoal", f"--ca-cert={self.root}", *arguments, **access, **options)

    def shoal(self, *arguments, **options):
        return self.attempt(*arguments, **options).stdout

    def http(self, *request, through=None):
        peer = through or self.running()[0]
        host = peer.host
        return super().http(*request, through=peer, host=host.address, root=self.root, source=host.address)

    def open_browser(self):
        """Returns a browser that has accepted the invitation from setup."""
        first = self.peers[0]
        with first.host.entered():
            browser = Browser(self.network.suite, self.root, "homes.js", f"{self.name}-browser")
        link = re.search(rf"{re.escape(first.url)}/#/invitation\S+", first.welcome)
        assert link, first.welcome
        browser.step("acceptInvitation", link[0], PASSWORD)
        return browser

    def wait_until_reachable(self, state):
        def check():
            own = self.api("GET", "friends")["own"]
            assert own["state"] == state, own

        eventually(check)

    def wait_for_route(self, friend, state):
        def check():
            [row] = [row for row in self.api("GET", "friends")["friends"] if row["id"] == friend.id]
            assert row["state"] == state, row

        eventually(check)

    def publish(self, folder):
        self.shoal("upload", folder, "--to", f"shoal://shared/{folder}")
        self.shoal("publish", "--folder", f"shared/{folder}/")

    def find(self, word, count):
        """Waits until a search has `count` results, and returns the first of them."""

        def search():
            found = self.query("search", word)
            assert found["total"] == count, f"{self.name} finds {found['total']} of {count} results for {word}"
            return found["hits"]

        return eventually(search)

    def follow(self, origin, folder, *flags):
        self.shoal("bucket", "create", "copies")
        self.shoal("follow", "add", f"{origin}:shared/{folder}", f"--to=shoal://copies/{folder}", "--max-size=1GiB", *flags)

    def wait_for_copy(self, folder):
        def check():
            [follow] = self.api("GET", "follows")["follows"]
            assert (follow["state"], follow["files"]) == ("up_to_date", len(files_in(folder))), follow

        eventually(check)
        self.assert_download(f"copies/{folder}", folder)

    def assert_download(self, source, folder):
        self.shoal("download", "--recursive", source, "-o", "downloaded")
        assert_same(folder, Path("downloaded"))
        shutil.rmtree("downloaded")


def befriend(inviter, guest):
    ticket = inviter.shoal("friend", "invite", "--as", guest.name).strip()
    guest.shoal("friend", "add", ticket, "--as", inviter.name)


def make_folder(name, count, large_bytes):
    """Writes `count` distinct files. Every 500th is large, and the others have up to 8 kB."""
    for number in range(count):
        path = Path(name, str(number // 100), f"{number}.bin")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(random_bytes(str(path), 100 + 16 * (number % 500) if number % 500 else large_bytes))
    return Path(name)
