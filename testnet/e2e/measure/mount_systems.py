"""The file systems that the mount benchmark compares. Each has one server, which syncs its data."""

import time
from pathlib import Path
from typing import Protocol

from harness.cluster import Cluster
from harness.network import fetch, free_port
from harness.processes import Background, Scope, eventually, run
from harness.relay import Relay


class System(Protocol):
    # The proxy of a mount whose requests are counted, if the system speaks HTTP.
    relay: Relay | None

    def command(self, directory: Path, cache: Path, is_relayed: bool) -> list[str | Path]: ...


class Shoal:
    def __init__(self, scope: Scope) -> None:
        self.cluster = Cluster(scope)
        self.cluster.shoal("bucket", "create", "bench")
        self.relay: Relay | None = Relay(self.cluster.peers[0].port, scope.stack)

    def command(self, directory: Path, cache: Path, is_relayed: bool) -> list[str | Path]:
        url = self.relay.url if self.relay and is_relayed else self.cluster.peers[0].url
        login = [f"--endpoint={url}", f"--token={self.cluster.token}"]
        return ["shoal", *login, "mount", "shoal://bench", directory, "--cache-dir", cache]


class Rclone:
    """Mounts a Shoal bucket through S3."""

    def __init__(self, scope: Scope) -> None:
        self.cluster = Cluster(scope)
        self.cluster.shoal("bucket", "create", "bench")
        self.relay: Relay | None = Relay(int(self.cluster.peers[0].s3_address.partition(":")[2]), scope.stack)

    def command(self, directory: Path, cache: Path, is_relayed: bool) -> list[str | Path]:
        url = self.relay.url if self.relay and is_relayed else self.cluster.peers[0].s3_url
        access_key, secret_key = self.cluster.s3_key
        flags = [f"--s3-endpoint={url}", f"--s3-access-key-id={access_key}", f"--s3-secret-access-key={secret_key}"]
        # The upload starts at `close`, without the default delay. `close` still does not wait for it.
        flags += ["--s3-provider=Other", "--vfs-cache-mode=writes", "--vfs-write-back=0", f"--cache-dir={cache}"]
        return ["rclone", "mount", ":s3:bench", directory, *flags]


class SeaweedFS:
    relay: Relay | None = None

    def __init__(self, scope: Scope) -> None:
        for name in ("master", "volumes", "index"):
            (scope.directory / name).mkdir()
        run("chattr", "+S", scope.directory / "volumes")
        ports = {role: (free_port(), free_port()) for role in ("master", "volume", "filer")}
        address = {role: f"127.0.0.1:{http}.{grpc}" for role, (http, grpc) in ports.items()}
        self.filer = address["filer"]
        master = f"-master={address['master']}"
        for role, flags in [
            ("master", ["-mdir=master", "-peers=none", "-telemetry=false"]),
            ("volume", [master, "-dir=volumes", "-dir.idx=index", "-max=64"]),
            ("filer", [master, "-localSocket=filer.sock"]),
        ]:
            listen = ["-ip=127.0.0.1", f"-port={ports[role][0]}", f"-port.grpc={ports[role][1]}"]
            scope.start(role, "weed", role, *listen, *flags)

        def accepts_writes() -> None:
            assert fetch(f"http://127.0.0.1:{ports['filer'][0]}/bench/first", "PUT", bytes(4096)).status < 300

        eventually(accepts_writes)
        # A new master stalls further writes for 15 s.
        time.sleep(16)

    def command(self, directory: Path, cache: Path, is_relayed: bool) -> list[str | Path]:
        place = [f"-dir={directory}", f"-cacheDir={cache}", f"-localSocket={cache}.sock"]
        return ["weed", "mount", f"-filer={self.filer}", "-filer.path=/bench", *place]


def mount(scope: Scope, system: System, name: str, is_relayed: bool = False) -> tuple[Path, Background]:
    """Starts a mount with an empty cache."""
    directory, cache = scope.directory / name, scope.directory / f"{name}-cache"
    for path in (directory, cache):
        path.mkdir(exist_ok=True)
    scope.stack.callback(run, "umount", "--lazy", "--no-canonicalize", directory, status=None)
    process = scope.start(name, *system.command(directory, cache, is_relayed))
    process.wait_until("mount", directory.is_mount)
    return directory, process
