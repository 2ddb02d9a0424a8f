"""Tests part-time machines, the overlay, upgrades and large clusters, with real daemons on loopback.

SHOAL_RELEASED names the shoald from which `upgrade` starts. `hundred` runs with --full or when named, and needs an
optimised build and an idle machine.
"""

GROUPS = ["night", "overlay", "upgrade", "large"]


def add_arguments(parser):
    parser.add_argument("--peers", type=int, default=100, help="daemons in `hundred` (default: 100)")
    parser.add_argument("--deaths", type=int, default=10, help="how many of them die (default: 10)")
    parser.add_argument("--timeouts", choices=["lan", "wan"], default="wan", help="their preset (default: wan)")


def main(suite):
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            test(scope, suite)
