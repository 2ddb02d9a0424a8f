"""What each test receives: a directory, a bucket name, and computers that are logged in to a cluster."""

from dataclasses import dataclass
from functools import cached_property
from urllib.parse import quote

from harness.cluster import Cluster
from harness.processes import Scope
from harness.relay import Relay

from two_way.computer import Computer, Files


@dataclass
class Fixture:
    scope: Scope
    cluster: Cluster
    full: bool
    duration_s: int
    can_mount: bool
    # The command with which the laptop runs the Windows client.
    windows_client: list[str] | None
    token: str | None = None

    @property
    def bucket(self) -> str:
        return self.scope.directory.name.replace("_", "-")

    @property
    def remote(self) -> str:
        return f"{self.bucket}/shared"

    @cached_property
    def relay(self) -> Relay:
        return Relay(self.cluster.peers[0].port, self.scope.stack)

    def use_own_cluster(self, size: int = 1) -> None:
        """Replaces the shared cluster with one that the test may break."""
        self.cluster = Cluster(self.scope, size=size)

    def use_restricted_user(self) -> str:
        """Creates the bucket and a user who may write only to it, as whom later computers log in."""
        user = f"user-{self.bucket}"
        self.token = self.cluster.add_restricted_user(user)
        self.cluster.shoal("bucket", "create", self.bucket)
        self.cluster.shoal("grant", self.bucket, "--user", user, "--write")
        return user

    def computer(self, name: str, relayed: bool = False) -> Computer:
        computer = Computer(self.scope, name, self.remote)
        if self.windows_client and name == "laptop":
            computer.client = self.windows_client
        urls = [self.relay.url] if relayed else self.cluster.urls()
        computer.shoal("login", *urls, stdin=self.token or self.cluster.token)
        return computer

    def pair(self, files: Files, relayed: bool = False) -> tuple[Computer, Computer]:
        """Returns two computers that have both synced `files`."""
        laptop = self.computer("laptop", relayed)
        desktop = self.computer("desktop", relayed)
        laptop.write(files)
        laptop.sync()
        desktop.sync()
        desktop.assert_files(files)
        return laptop, desktop

    def put(self, name: str, content: bytes) -> None:
        self.cluster.put(quote(f"{self.remote}/{name}"), content)

    def get(self, name: str) -> bytes:
        return self.cluster.get(quote(f"{self.remote}/{name}"))

    def s3(self, method: str, path: str, text: str = "") -> None:
        self.cluster.s3_request(method, quote(path), text.encode())

    def objects(self) -> dict[str, str]:
        """Returns the current version of each object in the remote folder, except folder markers."""
        page = self.cluster.api("GET", f"objects/{self.bucket}?limit=1000")
        assert not page.get("next"), "the bucket has more than one page of objects"
        rows = (row for row in page["objects"] if row["key"].startswith("shared/") and not row["key"].endswith("/"))
        return {row["key"].removeprefix("shared/"): row["version"] for row in rows}

    def history(self, name: str) -> set[str]:
        """Returns the CIDs of a file's versions."""
        versions = self.cluster.query("versions", f"{self.remote}/{name}")["versions"]
        return {version["cid"] for version in versions if version.get("cid")}
