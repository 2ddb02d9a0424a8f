"""The systems that the benchmark compares. Each syncs a laptop with a desktop through one server."""

import copy
import json
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Protocol
from xml.etree import ElementTree

from harness.cluster import Cluster, free_ports
from harness.processes import TIMEOUT_S, Background, run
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
    def __init__(self, directory: Path, stack: ExitStack, *flags: str) -> None:
        cluster = Cluster(directory, stack)
        self.computers = [Computer(directory / name, "bench/shared", stack) for name in ("laptop", "desktop")]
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
    def __init__(self, program: Path, home: Path, port: int, gui_port: int) -> None:
        self.program = program
        self.home = home
        self.folder = home.with_suffix(".folder")
        self.address = f"tcp://127.0.0.1:{port}"
        self.gui = f"127.0.0.1:{gui_port}"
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

    def start(self, stack: ExitStack) -> Background:
        command = [str(self.program), "serve", f"--home={self.home}", "--no-browser", "--no-restart", "--no-upgrade"]
        # Without this variable, the process is only a monitor, and its child would be neither measured nor killed.
        return Background(command, self.home.with_suffix(".log"), stack, {"STMONITORED": "yes"})

    def is_idle(self) -> bool:
        headers = {"X-API-Key": child(self.config, "gui/apikey").text or ""}
        request = urllib.request.Request(f"http://{self.gui}/rest/db/status?folder=bench", headers=headers)
        with suppress(OSError), urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
            status = json.load(response)
            return bool(status["state"] == "idle" and status["needTotalItems"] == 0)
        return False


class Syncthing:
    def __init__(self, directory: Path, stack: ExitStack, program: Path) -> None:
        ports = free_ports(6)
        names = ("server", "laptop", "desktop")
        self.devices = [SyncthingDevice(program, directory / name, ports.pop(), ports.pop()) for name in names]
        server, laptop, desktop = self.devices
        server.configure(laptop, desktop)
        laptop.configure(server)
        desktop.configure(server)
        server.start(stack)
        self.source = laptop.folder
        self.destination = desktop.folder
        self.clients = [laptop.start(stack), desktop.start(stack)]

    def is_idle(self) -> bool:
        return all(device.is_idle() for device in self.devices)
