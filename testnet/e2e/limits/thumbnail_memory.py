"""Reports the time and peak memory of thumbnails of the most demanding files, with a new daemon for each.

It fails if a file gets no thumbnail or exceeds a limit. It then requests them all at once from a busy daemon in a cgroup
of 1 GiB, which needs root. Generating the files needs the packages libvips-tools, libheif-examples and ffmpeg.
"""

import argparse
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

from harness.cluster import Cluster
from harness.processes import memory_mib, run
from harness.suite import Suite, absolute_path

from limits import small_machine

# The daemon's budgets for source files and for decoding, and the limit of one child process.
DAEMON_GROWTH_MIB_MAX = 32 + 128
CHILD_MIB_MAX = 1024

# The name, the width and height, and the options with which vips saves the file.
IMAGES = [
    ("12mp.jpg", 4032, 3024, "Q=89"),
    ("200mp.jpg", 16320, 12240, "Q=85"),
    ("61mp-progressive.jpg", 9504, 6336, "interlace,Q=95"),
    ("108mp-progressive.jpg", 12000, 9000, "interlace,Q=95"),
    ("50mp-interlaced.png", 8192, 6144, "interlace,compression=1"),
    ("12mp-lossless.webp", 4032, 3024, "lossless,effort=0"),
    ("80mp.tif", 10328, 7760, "compression=none"),
]


def generate() -> Iterator[Path]:
    shell = partial(run, "sh", "-fc")
    shell("ffmpeg -v error -f lavfi -i testsrc2=s=2016x1512,noise=alls=20 -frames:v 1 source.png")
    for name, width, height, options in IMAGES:
        shell(f"vips thumbnail source.png {name}[{options}] {width} --height {height} --size force")
        yield Path(name)
    shell("vips thumbnail source.png 48mp.jpg 8064 --height 6048 --size force")
    shell("heif-enc -p preset=ultrafast -t 320 -o 48mp.heic 48mp.jpg")
    yield Path("48mp.heic")
    shell("ffmpeg -v error -loop 1 -i source.png -s 7680x4320 -frames:v 5 -pix_fmt yuv420p -preset ultrafast 8k.mp4")
    yield Path("8k.mp4")


def child_peak_mib(pid: int) -> int:
    peak = 0
    with suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in children.read_text().split():
                # Until it has started its own program, a child shares the daemon's memory.
                if b"--data-dir" not in Path(f"/proc/{child}/cmdline").read_bytes():
                    peak = max(peak, memory_mib(int(child)))
    return peak


def measure(cluster: Cluster, name: str, query: str) -> None:
    # Without a restart, the allocator would reuse memory from the previous request.
    cluster.stop()
    cluster.start()
    daemon = cluster.peers[0].daemon
    daemon.reset_peak_memory()
    before = memory_mib(daemon.process.pid)
    child = 0
    started = time.monotonic()
    with ThreadPoolExecutor() as pool:
        request = pool.submit(cluster.http, "GET", f"/api/v1/thumbnails/photos/file{query}")
        while not request.done():
            child = max(child, child_peak_mib(daemon.process.pid))
            time.sleep(0.005)
    growth = memory_mib(daemon.process.pid) - before
    print(f"{name + query:30} {time.monotonic() - started:6.2f} s  daemon +{growth:3} MiB  child {child:4} MiB")
    assert request.result() and growth <= DAEMON_GROWTH_MIB_MAX and child <= CHILD_MIB_MAX


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("files", type=absolute_path, nargs="*", help="files to measure instead of generated ones")
    parser.add_argument("--machine-mib", type=int, default=1024, help="the cgroup's limit (default: 1024)")
    parser.add_argument("--only-small", action="store_true", help="run only the part in the cgroup")


def main(suite: Suite) -> None:
    files = suite.options.files or list(generate())
    for number, file in enumerate([] if suite.options.only_small else files):
        with suite.case(f"file{number}") as scope:
            cluster = Cluster(scope, "--replicas=1")
            cluster.put("photos/file", file.read_bytes())
            for query in ("", "?large"):
                measure(cluster, file.name, query)
    with suite.case("small-machine") as scope:
        small_machine.measure(scope, files, suite.options.machine_mib)
