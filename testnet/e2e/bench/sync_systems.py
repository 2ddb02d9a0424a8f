"""The systems that the benchmark compares. Each syncs a laptop with a desktop through one server."""

import copy
import json
from contextlib import suppress
from pathlib import Path
from typing import Protocol
from xml.etree import ElementTree

from harness.cluster import Cluster
from harness.network import fetch, free_port
from harness.processes import Background, Scope, run
from two_way.computer import Computer

SYNCTHING_OPTIONS = {
    "globalAnnounceEnabled": "false",
    "localAnnounceEnabled": "false",
    "relaysEnabled": "false",
    "natEnabled": "false",
    "stunKeepaliveStartS": "0",
    "urAccepted": "-1",
    "crashReportingEnabled": "false",
    "autoUpgradeIntervalH": "0",
    "startBrowser": "false",
}


class System(Protocol):
    source: Path
    destination: Path
    clients: list[Background]

    def is_idle(self) -> bool: ...


class Shoal:
    def __init__(self, scope: Scope, *flags: str) -> None:
        cluster = Cluster(scope)
        self.computers = [Computer(scope, name, "bench/shared") for name in ("laptop", "desktop")]
        self.source = self.computers[0].folder
        self.destination = self.computers[1].folder
        self.clients: list[Background] = []
        for computer in self.computers:
            computer.shoal("login", *cluster.urls(), stdin=cluster.token)
            self.clients.append(computer.start_sync("--watch", *flags))
            computer.wait_for_activity("up_to_date")

    def is_idle(self) -> bool:
        return all(computer.status().get("activity") == "up_to_date" for computer in self.computers)


def child(parent: ElementTree.Element, path: str) -> ElementTree.Element:
    element = parent.find(path)
    assert element is not None, f"Syncthing's configuration has no {path}"
    return element


class SyncthingDevice:
    def __init__(self, program: Path, home: Path) -> None:
        self.program = program
        self.home = home
        self.folder = home.with_suffix(".folder")
        self.address = f"tcp://127.0.0.1:{free_port()}"
        self.gui = f"127.0.0.1:{free_port()}"
        (self.folder / ".stfolder").mkdir(parents=True)
        run(program, "generate", "--home", home, "--no-port-probing")
        self.config = ElementTree.parse(home / "config.xml").getroot()
        self.id = child(self.config, "device").attrib["id"]

    def configure(self, *others: "SyncthingDevice") -> None:
        for name, value in (SYNCTHING_OPTIONS | {"listenAddress": self.address}).items():
            child(self.config, f"options/{name}").text = value
        child(self.config, "gui/address").text = self.gui
        folder = copy.deepcopy(child(self.config, "defaults/folder"))
        folder.attrib.update(id="bench", path=str(self.folder), fsWatcherDelayS="1")
        self.config.append(folder)
        for other in others:
            ElementTree.SubElement(folder, "device", id=other.id)
            device = copy.deepcopy(child(self.config, "defaults/device"))
            device.set("id", other.id)
            child(device, "address").text = other.address
            self.config.append(device)
        ElementTree.ElementTree(self.config).write(self.home / "config.xml")

    def start(self, scope: Scope) -> Background:
        command = [str(self.program), "serve", f"--home={self.home}", "--no-browser", "--no-restart", "--no-upgrade"]
        # Without this variable, the process is only a monitor, and its child would be neither measured nor killed.
        return scope.start(self.home.name, *command, STMONITORED="yes")

    def is_idle(self) -> bool:
        headers = {"X-API-Key": child(self.config, "gui/apikey").text or ""}
        with suppress(OSError, json.JSONDecodeError):
            status = json.loads(fetch(f"http://{self.gui}/rest/db/status?folder=bench", headers=headers).body)
            return bool(status["state"] == "idle" and status["needTotalItems"] == 0)
        return False


class Syncthing:
    def __init__(self, scope: Scope, program: Path) -> None:
        names = ("server", "laptop", "desktop")
        self.devices = [SyncthingDevice(program, scope.directory / name) for name in names]
        server, laptop, desktop = self.devices
        server.configure(laptop, desktop)
        laptop.configure(server)
        desktop.configure(server)
        server.start(scope)
        self.source = laptop.folder
        self.destination = desktop.folder
        self.clients = [laptop.start(scope), desktop.start(scope)]

    def is_idle(self) -> bool:
        return all(device.is_idle() for device in self.devices)
