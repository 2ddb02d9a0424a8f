"""The parts that one-way and two-way syncs share behave the same in both."""

import mmap
import shutil

from harness.processes import wait_until

from two_way.fixture import Fixture


def test_watches_follow_recreated_directories_and_open_files(fixture: Fixture) -> None:
    receiver = fixture.computer("receiver")
    receiver.sync()
    receiver.watch()
    for name, flag in (("one", "--delete"), ("two", "--two-way")):
        sender = fixture.computer(name)
        sender.write({"old/file": b"first", "mapped": b"....."})
        sender.start("sync", flag, "--watch", "--settle=50ms", sender.folder, f"{sender.remote}/{name}")
        receiver.wait_for_file(f"{name}/old/file", b"first")

        shutil.rmtree(sender.folder / "old")
        for content in (b"recreated", b""):
            sender.write({"old/file": content})
            receiver.wait_for_file(f"{name}/old/file", content)
        sender.rename("old", "new")
        receiver.wait_for_file(f"{name}/old/file", None)
        sender.write({"new/later": b"later"})
        receiver.wait_for_file(f"{name}/new/later", b"later")

        with (sender.folder / "mapped").open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
            memory[:] = b"saved"
        receiver.wait_for_file(f"{name}/mapped", b"saved")

        with (sender.folder / "log").open("wb", buffering=0) as log:
            wait_until("a growing log to arrive", lambda name=name: log.write(b"x") and receiver.read(f"{name}/log"))
        receiver.wait_for_file(f"{name}/log", sender.read("log"))
