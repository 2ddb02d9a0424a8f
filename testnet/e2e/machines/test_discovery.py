"""Members find each other through the overlay, on a network without multicast."""

import time
from functools import partial

from harness.processes import wait_until
from harness.suite import Suite

from machines.homes import Home, Machine
from machines.internet import Internet
from machines.peers import PORT
from machines.test_friends import PEER_PORT


def is_ready(machine: Machine) -> bool:
    command = ["curl", "-fsk", "--max-time", "3", f"https://127.0.0.1:{PORT}/readyz"]
    return machine.attempt(*command, status=None).returncode == 0


def test_renumbered_members(suite: Suite) -> None:
    """All five have had 100 addresses, and get new ones at once. They can then reach only their bootstrap peer."""
    internet = Internet(suite, loss_percent=0)
    hub = Home(internet, "hub").peers[0].host
    home = Home(internet, "ann", f"--bootstrap=/ip4/{hub.address}/tcp/{PEER_PORT}", size=5)
    for number in range(100):
        for verb in ("add", "delete"):
            for index, machine in enumerate(home.peers):
                machine.host.ip(f"address {verb} 2001:db8:{index}::1:{number}/128 dev eth0 nodad")
            time.sleep(0.3 if verb == "add" else 0)
    # A new peer refreshes its routing table by itself, which would also find the others.
    time.sleep(10)
    for machine in home.peers:
        machine.host.unplug()
        machine.host.change_address()
    for machine in home.peers:
        machine.host.plug_in()
    start = time.monotonic()
    wait_until("the loss of the quorum", lambda: not is_ready(home.peers[0]), 0.2)
    for machine in home.peers:
        # Kademlia's periodic refresh comes after ten minutes.
        wait_until(f"{machine.name} to have a quorum", partial(is_ready, machine), 0.5, timeout_s=180)
    print(f"the members were reunited after {time.monotonic() - start:.0f} s")
