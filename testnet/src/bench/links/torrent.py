"""A libtorrent peer that contacts only the addresses that it is given.

Usage: describe FILE... | seed ADDRESS FILE... | get|mirror ADDRESS FILE DIRECTORY SOURCE...
"""

import importlib
import os
import signal
import sys
import time
from pathlib import Path

lt = importlib.import_module("libtorrent")
PORT = 6881


def describe(path: Path) -> None:
    files = lt.file_storage()
    lt.add_files(files, str(path))
    torrent = lt.create_torrent(files)
    lt.set_piece_hashes(torrent, str(path.parent))
    path.with_suffix(".torrent").write_bytes(lt.bencode(torrent.generate()))


def run(address: str, files: list[str], directory: str, sources: list[str]) -> None:
    """Prints the seconds until the files are complete. Then serves them, unless it is only to `get` them."""
    off = {f"enable_{service}": False for service in ("dht", "lsd", "upnp", "natpmp")}
    addresses = {"listen_interfaces": f"{address}:{PORT}", "outgoing_interfaces": address}
    session = lt.session({**off, **addresses, "dht_bootstrap_nodes": ""})
    torrents = [
        session.add_torrent({"ti": lt.torrent_info(f"{file}.torrent"), "save_path": directory, "flags": 0})
        for file in files
    ]
    started = time.monotonic()
    for source in sources:
        torrents[0].connect_peer((source, PORT))
    while not all(torrent.status().is_seeding for torrent in torrents):
        # The other systems are connected before their clock starts.
        if torrents[0].status().total_download == 0:
            started = time.monotonic()
        time.sleep(0.02)
    print(time.monotonic() - started, flush=True)
    if sys.argv[1] != "get":
        signal.pause()


match sys.argv[1:]:
    case ["describe", *names]:
        for name in names:
            describe(Path(name))
    case ["seed", own, *names]:
        run(own, names, os.curdir, [])
    case ["get" | "mirror", own, name, target, *seeds]:
        run(own, [name], target, seeds)
    case _:
        sys.exit(__doc__)
