"""Reads what a peer has used from the kernel's counters."""

import os
import re
from pathlib import Path

from harness.cluster import Peer
from harness.processes import run


def cpu_ms(peer: Peer) -> float:
    fields = Path(f"/proc/{peer.daemon.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")


def bytes_by_socket() -> dict[tuple[int, str], int]:
    """Maps each socket's process and inode to the bytes sent. The `wchar` of /proc/PID/io omits `send` calls."""
    sockets = re.findall(r"pid=(\d+),.* ino:(\d+) .* bytes_sent:(\d+)", run("ss", "-tinpeOH").stdout)
    return {(int(pid), inode): int(sent) for pid, inode, sent in sockets}
