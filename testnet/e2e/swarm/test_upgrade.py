"""The last release beside this build: in one cluster with more peers than replicas, and as another cluster."""

from functools import partial

from harness.cluster import Cluster
from harness.processes import eventually, wait_until
from machines.test_upgrade import released

from swarm.fixture import Load, Swarm
from swarm.test_overlay import bootstrap_at, finds, publish


def copies_on_disk(cluster, names):
    """Searches the segment files, which also finds a copy that was dropped."""

    def segments_of(peer):
        """Fails if compaction removes a segment meanwhile."""
        return [path.read_bytes() for path in sorted(peer.data.rglob("segments/*"))]

    copies = {name: set() for name in names}
    for peer in cluster.peers:
        for segment in eventually(partial(segments_of, peer)):
            for name in names:
                if cluster.files[name][:64] in segment:
                    copies[name].add(peer.name)
    return copies


def test_no_block_moves(scope, suite):
    cluster = Swarm(scope, size=5, program=released(suite, "SHOAL_RELEASED"))
    wait_until("five voters", lambda: len(cluster.voters()) == 5, 0.5)
    cluster.wait_until_settled()
    old_files = cluster.store(60)
    wait_until("three copies", lambda: all(len(it) == 3 for it in copies_on_disk(cluster, old_files).values()), 1)
    before = copies_on_disk(cluster, old_files)

    with Load(cluster, cluster.peers).running() as load:
        for peer in cluster.peers:
            load.gateways = [other for other in cluster.peers if other != peer]
            peer.daemon.stop()
            load.report(f"without {peer.name}")
            peer.start("--federate=false")
            load.gateways = cluster.peers
            load.report(f"with {peer.name} upgraded")
    cluster.wait_until_settled()
    cluster.assert_files()
    # A file that was written during a restart may have gone to a substitute, and then moves home.
    for name, copies in copies_on_disk(cluster, old_files).items():
        assert before[name] == copies == cluster.holders(name), f"{name} moved from {before[name]} to {copies}"


def test_released_cluster(scope, suite):
    """Both clusters search and follow each other. The released one keeps its copy of a catalog when it is upgraded."""
    daemon = released(suite, "SHOAL_RELEASED")
    new = Cluster(scope, prefix="new")
    old = Cluster(scope, bootstrap_at(new), prefix="old", program=daemon)
    for origin, reader, word in [(new, old, "almanac"), (old, new, "gazette")]:
        publish(origin, word, [reader])
        reader.shoal("bucket", "create", "copies")
        folder = f"{origin.api('GET', 'cluster')['id']}:{word}/"
        reader.shoal("follow", "add", folder, "--to=shoal://copies/theirs", "--max-size=1GiB")
        assert eventually(partial(reader.get, f"copies/theirs/{word}")) == word.encode()
        origin.shoal("bucket", "set", word, "--index-contents=true")
        text = f"fog{word} is expected".encode()
        origin.put(f"{word}/later.txt", text)
        origin.shoal("publish", f"{word}/later.txt")
        assert eventually(partial(reader.get, "copies/theirs/later.txt")) == text
    for reader, word in [(old, "fogalmanac"), (new, "foggazette")]:
        wait_until(f"the text {word}", partial(finds, reader, word, "--contents"), 0.5)
    new.stop()
    old.stop()
    old.start()
    newcomer = Cluster(scope, bootstrap_at(old), prefix="newcomer")
    wait_until("the newcomer to find the name", partial(finds, newcomer, "almanac"), 0.5)
