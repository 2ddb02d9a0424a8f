"""A rolling upgrade of a cluster that has more peers than replicas, so that blocks could move."""

from functools import partial

from harness.processes import eventually, wait_until
from machines.test_upgrade import level, released

from swarm.fixture import Load, Swarm


def copies_on_disk(cluster, names):
    """Searches the segment files, because a release cannot list holders. This also finds a copy that was dropped."""
    copies = {name: set() for name in names}
    for peer in cluster.peers:
        for path in peer.data.rglob("segments/*"):
            segment = path.read_bytes()
            for name in names:
                if cluster.files[name][:64] in segment:
                    copies[name].add(peer.name)
    return copies


def test_no_block_moves(scope, suite):
    [daemon] = released(suite, "SHOAL_RELEASED")
    cluster = Swarm(scope, size=5, program=daemon)
    wait_until("five voters", lambda: len(cluster.voters()) == 5, 0.5)
    cluster.wait_until_settled()
    old_files, old_level = cluster.store(60), level(cluster)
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
        # The command is refused until the leader has heard from the restarted peer.
        eventually(partial(cluster.shoal, "cluster", "upgrade"))
        assert level(cluster) == cluster.query("cluster", "config")["latest_feature_level"]
        load.report(f"from level {old_level} to {level(cluster)}")
    cluster.wait_until_settled()
    cluster.assert_files()
    # A file that was written during a restart may have gone to a substitute, and then moves home.
    for name, copies in copies_on_disk(cluster, old_files).items():
        assert before[name] == copies == cluster.holders(name), f"{name} moved from {before[name]} to {copies}"
