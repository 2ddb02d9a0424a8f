"""Control groups for containers. They are below the caller's own group, so its limits still apply."""

import os
from pathlib import Path

from harness.processes import eventually


def hierarchy():
    """Returns the mount point of cgroup v2, on a unified or a hybrid system."""
    mounts = [Path("/sys/fs/cgroup"), Path("/sys/fs/cgroup/unified")]
    return next((mount for mount in mounts if (mount / "cgroup.controllers").exists()), None)


def own_group():
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    return hierarchy() / next(line.removeprefix("0::/") for line in lines if line.startswith("0::/"))


def remove(name):
    """Removes a group and its descendants, which are busy until their processes have exited."""

    def attempt():
        for group, _, _ in os.walk(own_group() / name, topdown=False):
            os.rmdir(group)

    if hierarchy():
        eventually(attempt)
