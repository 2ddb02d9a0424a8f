"""Reports the time and peak memory of thumbnails of the most demanding files, with a new daemon for each.

Generating the files needs the packages libvips-tools and ffmpeg. It fails if a file gets no thumbnail or exceeds a limit.
"""

import argparse
import http.client
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

TIMEOUT_S = 300
# The daemon's budgets for source files and for decoding, and the limit of one child process.
DAEMON_GROWTH_MIB_MAX = 32 + 128
CHILD_MIB_MAX = 1024

# The name, the width and height, and the options with which vips saves the file.
IMAGES = [
    ("12mp.jpg", 4032, 3024, "Q=89"),
    ("200mp.jpg", 16320, 12240, "Q=85"),
    ("50mp-progressive.jpg", 8192, 6144, "interlace,Q=95"),
    ("100mp-progressive.jpg", 11648, 8736, "interlace,Q=95"),
    ("50mp-interlaced.png", 8192, 6144, "interlace,compression=1"),
    ("12mp-lossless.webp", 4032, 3024, "lossless,effort=0"),
    ("80mp.tif", 10328, 7760, "compression=none"),
    ("48mp.heic", 8064, 6048, "effort=0"),
]


def generate(directory: Path) -> Iterator[Path]:
    def run(command: str) -> None:
        subprocess.run(command.split(), cwd=directory, check=True)

    run("ffmpeg -v error -f lavfi -i testsrc2=s=2016x1512,noise=alls=20 -frames:v 1 source.png")
    for name, width, height, options in IMAGES:
        run(f"vips thumbnail source.png {name}[{options}] {width} --height {height} --size force")
        yield directory / name
    run("ffmpeg -v error -loop 1 -i source.png -s 7680x4320 -frames:v 5 -pix_fmt yuv420p -preset ultrafast 8k.mp4")
    yield directory / "8k.mp4"


def peak_mib(pid: int) -> int:
    found = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) >> 10 if found else 0


def child_peak_mib(pid: int) -> int:
    peak = 0
    with suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in children.read_text().split():
                # Until it has started its own program, a child shares the daemon's memory.
                if b"--data-dir" not in Path(f"/proc/{child}/cmdline").read_bytes():
                    peak = max(peak, peak_mib(int(child)))
    return peak


class Daemon:
    def __init__(self, pid: int, directory: Path) -> None:
        self.pid = pid
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            if started := re.search(r"daemon started.* http=(\S+)", (directory / "log").read_text()):
                self.address = started[1]
                self.token = (directory / "data/admin-token").read_text().strip()
                if not self.request("GET", "/readyz"):
                    return
            time.sleep(0.1)
        sys.exit(f"shoald did not start:\n{(directory / 'log').read_text()}")

    def request(self, method: str, path: str, body: Iterator[bytes] | None = None) -> str:
        """Returns the error, which is empty on success."""
        with closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)) as connection:
            connection.request(method, path, body, {"Authorization": f"Bearer {self.token}"})
            response = connection.getresponse()
            return f"{response.status} {response.read().decode()}" if response.status >= 300 else ""


@contextmanager
def start(shoald: Path, directory: Path) -> Iterator[Daemon]:
    flags = "--data-dir data --replicas 1 --mdns false --s3 off --http 127.0.0.1:0 --listen /ip4/127.0.0.1/tcp/0"
    with (directory / "log").open("w") as log:
        process = subprocess.Popen([shoald, *flags.split()], cwd=directory, stdout=log, stderr=log)
    try:
        yield Daemon(process.pid, directory)
    finally:
        process.terminate()
        process.wait()


def measure(daemon: Daemon, name: str, query: str) -> bool:
    # This resets the peak to the current size.
    Path(f"/proc/{daemon.pid}/clear_refs").write_text("5")
    before = peak_mib(daemon.pid)
    child = 0
    started = time.monotonic()
    with ThreadPoolExecutor() as pool:
        error = pool.submit(daemon.request, "GET", f"/api/v1/thumbnails/photos/file{query}")
        while not error.done():
            child = max(child, child_peak_mib(daemon.pid))
            time.sleep(0.005)
    seconds = time.monotonic() - started
    growth = peak_mib(daemon.pid) - before
    print(f"{name + query:30} {seconds:6.2f} s  daemon +{growth:3} MiB  child {child:4} MiB  {error.result()}")
    return not error.result() and growth <= DAEMON_GROWTH_MIB_MAX and child <= CHILD_MIB_MAX


def check(shoald: Path, file: Path) -> bool:
    results = []
    with tempfile.TemporaryDirectory() as directory:
        with start(shoald, Path(directory)) as daemon, file.open("rb") as source:
            if error := daemon.request("PUT", "/api/v1/objects/photos/file", iter(lambda: source.read(1 << 20), b"")):
                sys.exit(error)
        # Without a restart, the allocator would reuse memory from the previous request.
        for query in ("", "?large"):
            with start(shoald, Path(directory)) as daemon:
                results.append(measure(daemon, file.name, query))
    return all(results)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin", type=Path, help="the directory that holds shoald")
    parser.add_argument("files", type=Path, nargs="*", help="files to measure instead of generated ones")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        files = arguments.files or generate(Path(directory))
        results = [check(arguments.bin.resolve() / "shoald", file) for file in files]
    sys.exit(0 if all(results) else 1)
