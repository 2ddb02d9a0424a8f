"""Clusters of one peer that mirror a folder of another, each on its own host of a switch."""

import hashlib
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster, Peer
from harness.links import Host, LinkedPeer, Switch
from harness.processes import Scope, wait_until


class Site(Cluster):
    def __init__(self, scope: Scope, host: Host, *flags: str) -> None:
        self.host = host
        super().__init__(scope, *flags, prefix=f"{host.address}-")
        self.shoal("bucket", "create", "lab")

    def new_peer(self, scope: Scope, name: str, number: int) -> Peer:
        return LinkedPeer(scope, name, self.host)


class Mirrors:
    """The origin publishes `files`. The mirrors know its catalog, but do not follow it yet."""

    def __init__(self, scope: Scope, switch: Switch, files: dict[str, bytes]) -> None:
        self.files = files
        self.origin = Site(scope, switch.hosts[0])
        cluster = self.origin.api("GET", "cluster")
        self.folder = f"{cluster['id']}:lab/set/"
        for name, content in files.items():
            self.origin.put(f"lab/set/{name}", content)
        self.origin.shoal("publish", "lab/set")
        self.sites = [Site(scope, host, f"--bootstrap={cluster['peers'][0]['addrs'][0]}") for host in switch.hosts[1:]]

        def has_catalog(site: Site) -> bool:
            return any(it["entries"] == len(files) for it in site.api("GET", "catalog/clusters")["clusters"])

        wait_until("the catalogs", lambda: all(map(has_catalog, self.sites)), 0.2)

    def start(self) -> None:
        command = ["follow", "add", self.folder, "--to=lab/set", "--max-size=1TB", "--publish", "--delete"]
        with ThreadPoolExecutor(len(self.sites)) as pool:
            list(pool.map(lambda site: site.shoal(*command), self.sites))

    def wait(self) -> None:
        """Waits until every mirror has stored every file."""
        for site in self.sites:

            def is_complete(site: Site = site) -> bool:
                return len(site.api("GET", "objects/lab?prefix=set/&limit=1000")["objects"]) == len(self.files)

            wait_until(f"the mirror at {site.host.address}", is_complete, 0.2)

    def verify(self) -> None:
        for site in self.sites:
            for name, content in self.files.items():
                digest = hashlib.sha256()
                site.get(f"lab/set/{name}", sink=digest.update)
                assert digest.digest() == hashlib.sha256(content).digest(), f"a copy of {name} differs"
