"""Checks that a form POST and a single-chunk PUT are stored without the daemon's memory growing with them.

An ordinary PUT of the same size first sets the baseline. Needs only the standard library.
"""

import argparse
import base64
import hashlib
import hmac
import http.client
import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

MIB = 1 << 20
TIMEOUT_S = 900
# How far an upload's peak may exceed the baseline's. Buffering even the small body would exceed it.
GROWTH_MIB_MAX = 48
ALGORITHM = "AWS4-HMAC-SHA256"
BUCKET = "memory"


@dataclass(frozen=True)
class Content:
    """Bytes that are generated on demand. Every mebibyte differs, so none is deduplicated."""

    name: str
    mib: int

    def __iter__(self) -> Iterator[bytes]:
        filler = random.Random(self.name).randbytes(MIB - 8)
        return (number.to_bytes(8, "big") + filler for number in range(self.mib))

    def __len__(self) -> int:
        return self.mib * MIB


def sha256(pieces: Iterable[bytes]) -> str:
    digest = hashlib.sha256()
    for piece in pieces:
        digest.update(piece)
    return digest.hexdigest()


class Client:
    """Signs requests with Signature Version 4, all with the time of its creation."""

    def __init__(self, address: str, access_key: str, secret_key: str) -> None:
        self.address = address
        self.date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        self.scope = f"{self.date[:8]}/us-east-1/s3/aws4_request"
        self.credential = f"{access_key}/{self.scope}"
        self.key = f"AWS4{secret_key}".encode()
        for part in self.scope.split("/"):
            self.key = hmac.digest(self.key, part.encode(), "sha256")

    def sign(self, text: str) -> str:
        return hmac.digest(self.key, text.encode(), "sha256").hex()

    def headers(self, method: str, path: str, extra: dict[str, str] | None = None) -> dict[str, str]:
        headers = {"host": self.address, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": self.date}
        headers |= extra or {}
        names = ";".join(sorted(headers))
        lines = "".join(f"{name}:{value}\n" for name, value in sorted(headers.items()))
        request = f"{method}\n{path}\n\n{lines}\n{names}\n{headers['x-amz-content-sha256']}"
        signature = self.sign(f"{ALGORITHM}\n{self.date}\n{self.scope}\n{sha256([request.encode()])}")
        fields = f"Credential={self.credential},SignedHeaders={names},Signature={signature}"
        return headers | {"authorization": f"{ALGORITHM} {fields}"}

    def send(self, method: str, path: str, headers: dict[str, str], *body: bytes | Content) -> str:
        """Sends a request that must succeed, and returns the SHA-256 of the response body."""
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)
        try:
            pieces = chain.from_iterable([part] if isinstance(part, bytes) else part for part in body)
            connection.request(method, path, pieces, headers | {"content-length": str(sum(map(len, body)))})
            response = connection.getresponse()
            assert response.status < 300, f"{method} {path}: {response.status} {response.read().decode()}"
            return sha256(iter(lambda: response.read(MIB), b""))
        finally:
            connection.close()


def ordinary_put(client: Client, path: str, content: Content) -> None:
    client.send("PUT", path, client.headers("PUT", path), content)


def form_post(client: Client, _: str, content: Content) -> None:
    fields = {
        "bucket": BUCKET,
        "key": content.name,
        "x-amz-algorithm": ALGORITHM,
        "x-amz-credential": client.credential,
        "x-amz-date": client.date,
    }
    policy = {"expiration": "2100-01-01T00:00:00Z", "conditions": [{name: fields[name]} for name in fields]}
    fields["policy"] = base64.b64encode(json.dumps(policy).encode()).decode()
    fields["x-amz-signature"] = client.sign(fields["policy"])
    boundary = "shoal-memory-check"
    start = f"--{boundary}\r\nContent-Disposition: form-data; name="
    head = "".join(f'{start}"{name}"\r\n\r\n{value}\r\n' for name, value in fields.items())
    head += f'{start}"file"; filename="large"\r\n\r\n'
    headers = {"content-type": f"multipart/form-data; boundary={boundary}"}
    client.send("POST", f"/{BUCKET}", headers, head.encode(), content, f"\r\n--{boundary}--\r\n".encode())


def unsigned_chunk(client: Client, path: str, content: Content) -> None:
    crc = 0
    for piece in content:
        crc = zlib.crc32(piece, crc)
    extra = {
        "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
        "x-amz-decoded-content-length": str(len(content)),
        "x-amz-trailer": "x-amz-checksum-crc32",
    }
    tail = b"\r\n0\r\nx-amz-checksum-crc32:" + base64.b64encode(crc.to_bytes(4, "big")) + b"\r\n\r\n"
    client.send("PUT", path, client.headers("PUT", path, extra), b"%x\r\n" % len(content), content, tail)


def signed_chunk(client: Client, path: str, content: Content) -> None:
    extra = {
        "x-amz-content-sha256": f"STREAMING-{ALGORITHM}-PAYLOAD",
        "x-amz-decoded-content-length": str(len(content)),
    }
    headers = client.headers("PUT", path, extra)
    signature, lines = headers["authorization"].rpartition("=")[2], []
    for size, digest in [(len(content), sha256(content)), (0, sha256([]))]:
        hashes = f"{signature}\n{sha256([])}\n{digest}"
        signature = client.sign(f"{ALGORITHM}-PAYLOAD\n{client.date}\n{client.scope}\n{hashes}")
        lines.append(f"{size:x};chunk-signature={signature}\r\n".encode())
    client.send("PUT", path, headers, lines[0], content, b"\r\n" + lines[1] + b"\r\n")


UPLOADS: list[Callable[[Client, str, Content], None]] = [ordinary_put, form_post, unsigned_chunk, signed_chunk]


def memory_mib(pid: int, field: str) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].split()[0]) // 1024


def wait_for_key(daemon: subprocess.Popen[bytes], directory: Path) -> tuple[str, str, str]:
    """Returns the daemon's S3 address and a new access key and secret."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        log = (directory / "log").read_text()
        assert daemon.poll() is None and time.monotonic() < deadline, f"the daemon did not start:\n{log}"
        addresses = dict(re.findall(r" (http|s3)=(127\.0\.0\.1:\d+)\s", log))
        if len(addresses) == 2 and "daemon started" in log:
            token = (directory / "data/admin-token").read_text().strip()
            headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
            connection = http.client.HTTPConnection(addresses["http"], timeout=TIMEOUT_S)
            connection.request("POST", "/api/v1/s3-keys", json.dumps({"user": "admin"}), headers)
            response = connection.getresponse()
            if response.status == 201:
                key = json.load(response)
                return addresses["s3"], key["access_key"], key["secret_key"]
        time.sleep(0.1)


def measure(pid: int, login: tuple[str, str, str], mib: int) -> bool:
    """Prints the daemon's memory around each upload, and returns whether it stayed flat."""
    client = Client(*login)
    client.send("PUT", f"/{BUCKET}", client.headers("PUT", f"/{BUCKET}"))
    contents, peaks = [Content(upload.__name__, mib) for upload in UPLOADS], []
    for upload, content in zip(UPLOADS, contents, strict=True):
        # This resets the kernel's record of the peak resident size.
        Path(f"/proc/{pid}/clear_refs").write_text("5")
        before = memory_mib(pid, "VmRSS")
        upload(Client(*login), f"/{BUCKET}/{content.name}", content)
        peaks.append(memory_mib(pid, "VmHWM"))
        print(f"{content.name}: {mib} MiB stored; resident {before} MiB before, peak {peaks[-1]} MiB", flush=True)
    # Reads fill the block cache, so they come after all measurements.
    for content in contents:
        client, path = Client(*login), f"/{BUCKET}/{content.name}"
        assert client.send("GET", path, client.headers("GET", path)) == sha256(content), f"{path} differs"
    return max(peaks) <= peaks[0] + GROWTH_MIB_MAX


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with shoald")
    parser.add_argument("--full", action="store_true", help="upload 1 GiB each time instead of 128 MiB")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    command = [str(arguments.binaries.resolve() / "shoald"), "--data-dir", "data", "--replicas", "1"]
    command += ["--mdns", "false", "--listen", "/ip4/127.0.0.1/tcp/0", "--http", "127.0.0.1:0", "--s3", "127.0.0.1:0"]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SHOAL_")}
    with tempfile.TemporaryDirectory(prefix="shoal-s3-memory-") as scratch, open(f"{scratch}/log", "wb") as log:
        daemon = subprocess.Popen(command, cwd=scratch, env=environment | {"HOME": scratch}, stdout=log, stderr=log)
        try:
            is_flat = measure(daemon.pid, wait_for_key(daemon, Path(scratch)), 1024 if arguments.full else 128)
        finally:
            daemon.kill()
            daemon.wait()
    print("memory: ok" if is_flat else f"memory: FAILED: a peak is over {GROWTH_MIB_MAX} MiB above the first")
    return 0 if is_flat else 1
