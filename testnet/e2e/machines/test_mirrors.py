"""Mirrors of a public folder pass blocks to each other, over links of a limited rate."""

from harness.files import MIB, random_bytes
from harness.links import Switch
from harness.mirrors import Mirrors
from harness.namespaces import prepare_namespaces
from harness.processes import eventually, wait_until
from harness.segments import leaves, records
from harness.suite import Suite


def test_mirrors_finish_without_origin(suite: Suite) -> None:
    """The mirrors' uplinks are slow until the origin has stopped, so each has only a part by then."""
    content = random_bytes("survey", 24 * MIB)
    prepare_namespaces()
    mirrors = Mirrors(suite, Switch(4, 40), {"survey": content})
    for site in mirrors.sites:
        site.host.limit_uplink("1mbit")
    mirrors.start()

    def stored():
        return [eventually(lambda it=it: {block.digest for block in records(it.peers[0])}) for it in mirrors.sites]

    wait_until("every block to be at a mirror", lambda: leaves(content) <= set().union(*stored()), 0.05)
    mirrors.origin.kill()
    assert not any(leaves(content) <= blocks for blocks in stored()), "a mirror was complete already"
    for site in mirrors.sites:
        site.host.limit_uplink("40mbit")
    mirrors.wait()
    mirrors.verify()
