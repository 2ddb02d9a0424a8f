"""Finds the blocks of 64 KiB or more on a peer's disk, in the format of `protocol_base::record`.

This shows where the blocks are without a request to the daemon. The peer must neither compress nor encrypt.
"""

import hashlib
import os
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness.cluster import Peer
from harness.files import MIB

HEADER = struct.Struct(">4s4xI4x32s32x")
MAGIC = b"ShBk"


class Record(NamedTuple):
    digest: bytes
    path: Path
    offset: int
    size: int

    def corrupt(self) -> None:
        with self.path.open("r+b") as file:
            first = os.pread(file.fileno(), 1, self.offset)[0]
            os.pwrite(file.fileno(), bytes([first ^ 1]), self.offset)

    def is_intact(self) -> bool:
        with self.path.open("rb") as file:
            return hashlib.sha256(os.pread(file.fileno(), self.size, self.offset)).digest() == self.digest


def records(peer: Peer) -> Iterator[Record]:
    """Raises `FileNotFoundError` if compaction deletes a segment meanwhile."""
    for path in sorted(peer.data.glob("segments/*.segment")):
        with path.open("rb", buffering=0) as file:
            while len(header := file.read(HEADER.size)) == HEADER.size and header.startswith(MAGIC):
                _, size, digest = HEADER.unpack(header)
                yield Record(digest, path, file.tell(), size)
                file.seek(size, os.SEEK_CUR)


def leaves(content: bytes) -> set[bytes]:
    """Returns the digests of the blocks of 1 MiB into which an upload is split."""
    return {hashlib.sha256(content[start : start + MIB]).digest() for start in range(0, len(content), MIB)}
