"""Checks that a form POST and a single-chunk PUT are stored without the daemon's memory growing with them.

An ordinary PUT of the same size first sets the baseline. Each upload has 128 MiB, or 1 GiB with `--full`.
Needs the boto3 module.
"""

import base64
import hashlib
import hmac
import http.client
import random
import time
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from itertools import chain

from harness.cluster import Cluster
from harness.files import MIB
from harness.processes import TIMEOUT_S, memory_mib
from harness.suite import Suite

from s3 import boto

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
        self.s3 = boto.client(f"http://{address}", (access_key, secret_key))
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

    def send(self, method: str, path: str, headers: dict[str, str], *body: bytes | Content) -> None:
        pieces = chain.from_iterable([part] if isinstance(part, bytes) else part for part in body)
        with closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)) as connection:
            connection.request(method, path, pieces, headers | {"content-length": str(sum(map(len, body)))})
            response = connection.getresponse()
            assert response.status < 300, f"{method} {path}: {response.status} {response.read().decode()}"


def ordinary_put(client: Client, path: str, content: Content) -> None:
    client.send("PUT", path, client.headers("PUT", path), content)


def form_post(client: Client, _: str, content: Content) -> None:
    fields = client.s3.generate_presigned_post(BUCKET, content.name)["fields"]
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


def main(suite: Suite) -> None:
    cluster = Cluster(suite, "--replicas=1")
    (peer,) = cluster.peers
    login = (peer.s3_address, *cluster.s3_key)
    mib = 1024 if suite.options.full else 128
    s3 = Client(*login).s3
    s3.create_bucket(Bucket=BUCKET)
    contents, peaks = [Content(upload.__name__, mib) for upload in UPLOADS], []
    for upload, content in zip(UPLOADS, contents, strict=True):
        peer.daemon.reset_peak_memory()
        before = memory_mib(peer.daemon.process.pid, "VmRSS")
        upload(Client(*login), f"/{BUCKET}/{content.name}", content)
        peaks.append(memory_mib(peer.daemon.process.pid, "VmHWM"))
        print(f"{content.name}: {mib} MiB stored; resident {before} MiB before, peak {peaks[-1]} MiB", flush=True)
    # Reads fill the block cache, so they come after all measurements.
    for content in contents:
        body = s3.get_object(Bucket=BUCKET, Key=content.name)["Body"]
        assert sha256(body.iter_chunks(MIB)) == sha256(content), f"{content.name} differs"
    assert max(peaks) <= peaks[0] + GROWTH_MIB_MAX, f"a peak is over {GROWTH_MIB_MAX} MiB above the first"
