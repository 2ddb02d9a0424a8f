"""A LAN of Debian containers that boot systemd. The test itself is on it as a laptop that resolves through Avahi."""

import fcntl
import os
import re
import shutil
import signal
import uuid
from pathlib import Path
from unittest import SkipTest

from harness.files import REPOSITORY
from harness.processes import eventually, run, transcript

from machines import cgroups

# `need_machine_tree` in lib.sh creates this directory in the cache.
TREE = "shoal/machine-bookworm-2"
SUBNET = "192.168.77"
PACKAGE = "/media/shoal.deb"
# The unit's sandbox mounts a new /proc, which shows the shared kernel's boot id. Peers with one id are one machine.
OWN_BOOT_ID = "[Service]\nBindReadOnlyPaths=/etc/boot-id:/proc/sys/kernel/random/boot_id\n"
# The disks that `add_disk` mounts are in memory, but outlast the reboots of their container.
DURABLE_DISKS = "[Service]\nEnvironment=SHOALD_TEST_DURABLE_DIR=/mnt\n"


class Lan:
    def __init__(self, suite):
        self.suite = suite
        self.host_count = 0
        is_root = Path("/proc/self/uid_map").read_text().split()[2] != "1"
        if not (is_root and cgroups.hierarchy() and os.access(cgroups.own_group(), os.W_OK)):
            raise SkipTest("containers need root and a writable cgroup v2 hierarchy")
        environment = suite.caller_environment
        self.tree = Path(environment.get("XDG_CACHE_HOME") or f"{environment['HOME']}/.cache", TREE)
        assert self.tree.is_dir(), f"{self.tree} is missing; run SHOAL_STEPS=home ./testnet/test"
        os.umask(0o022)
        # The tests of one run share the parent directory, and the first of them builds the package.
        media = suite.directory.parent / "media"
        with media.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (media / "lib").exists():
                self.build_package(media)

        # These mounts hide the machine's own systemd, D-Bus and Avahi, and its version 1 cgroups.
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")
        run("mount", "--bind", cgroups.hierarchy(), "/sys/fs/cgroup")
        run("ip", "link", "add", "lan", "up", "address", "02:00:00:00:00:01", "type", "bridge", "mcast_snooping", "0")
        run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "lan")
        self.resolve_through(Container(self, "laptop", network="/proc/1/ns/net", has_avahi=True))

    def build_package(self, media):
        command = [REPOSITORY / "node/deploy/package", "--binaries", self.suite.options.binaries, "--output", media]
        assert self.suite.start("package", *command).process.wait() == 0, "cannot build the package"
        next(media.glob("*.deb")).rename(media / "shoal.deb")
        # A test build links a prebuilt RocksDB, which the package does not contain.
        (media / "lib").mkdir()
        for library in re.findall(r"=> (/.*) \(", run("ldd", self.suite.options.binaries / "shoald").stdout):
            if not library.startswith(("/lib", "/usr/lib")):
                shutil.copy(library, media / "lib")

    def resolve_through(self, laptop):
        """Makes the programs that start later use the container's nss-mdns and Avahi, and no DNS."""
        Path("/run/avahi-daemon").symlink_to(laptop.path("/run/avahi-daemon"))
        Path("/run/nss").mkdir()
        shutil.copy(next(self.tree.glob("usr/lib/*/libnss_mdns4_minimal.so.2")), "/run/nss")
        os.environ["LD_LIBRARY_PATH"] = "/run/nss"
        Path("/run/nsswitch.conf").write_text("hosts: files mdns4_minimal [NOTFOUND=return]\n")
        run("mount", "--bind", "/run/nsswitch.conf", "/etc/nsswitch.conf")
        eventually(lambda: run("getent", "ahostsv4", "laptop.local"))

    def add_host(self, name, has_avahi=False):
        self.host_count += 1
        return Host(self, name, f"{SUBNET}.{10 + self.host_count}", has_avahi)


class Container:
    # A change applies from the next boot.
    has_landlock = True

    def __init__(self, lan, name, network, has_avahi):
        self.suite = lan.suite
        self.name = name
        self.network = network
        # The layers are in memory, because the temporary directory may itself be on an overlay.
        layers = Path("/run/layers", name)
        self.root = layers / "root"
        for part in ("upper", "work", "root"):
            (layers / part).mkdir(parents=True)
        options = f"lowerdir={lan.tree},upperdir={layers}/upper,workdir={layers}/work"
        run("mount", "-t", "overlay", "-o", options, "overlay", self.root)
        (self.root / "etc/hostname").write_text(f"{name}\n")
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {name}\n")
        (self.root / "etc/machine-id").write_text(f"{os.urandom(16).hex()}\n")
        for file in ("resolv.conf", "apt/sources.list"):
            (self.root / "etc" / file).write_text("")
        (self.root / "etc/ld.so.conf.d/00-rocksdb.conf").write_text("/media/lib\n")
        for unit in ["timers.target", *([] if has_avahi else ["avahi-daemon.service", "avahi-daemon.socket"])]:
            (self.root / "etc/systemd/system" / unit).symlink_to("/dev/null")
        drop_ins = self.root / "usr/lib/systemd/system/shoald.service.d"
        drop_ins.mkdir()
        (drop_ins / "boot-id.conf").write_text(OWN_BOOT_ID)
        (drop_ins / "disks.conf").write_text(DURABLE_DISKS)
        self.suite.stack.callback(self.save_journal)
        self.boot()
        self.run("ldconfig")

    def boot(self):
        (self.root / "etc/boot-id").write_text(f"{uuid.uuid4()}\n")
        group_name = f"{self.suite.options.cgroup}/{self.name}"
        cgroups.remove(group_name)
        group = cgroups.own_group() / group_name
        group.mkdir(parents=True)
        command = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group, "systemd-nspawn", "--boot"]
        command += [f"--directory={self.root}", f"--machine={self.name}", f"--network-namespace-path={self.network}"]
        command += ["--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off", "--settings=no"]
        command += ["--console=passive", f"--bind-ro={self.suite.directory.parent}/media:/media"]
        # A real machine has Landlock, which older versions of nspawn filter out.
        calls = "landlock_create_ruleset landlock_add_rule landlock_restrict_self"
        command.append(f"--system-call-filter={'' if self.has_landlock else '~'}{calls}")
        self.nspawn = self.suite.start(f"{self.name}-nspawn", *command)

        def has_booted():
            self.nspawn.assert_running()
            pids = (group / "payload/init.scope/cgroup.procs").read_text().split()
            assert pids
            self.pid = min(map(int, pids))
            state = run(*self.enter(), "systemctl", "is-system-running", status=None)
            assert state.stdout.strip() in ("running", "degraded"), transcript(state)

        eventually(has_booted)
        # From here on, the journal has everything of interest.
        self.nspawn.log.unlink()

    def enter(self):
        variables = ["HOME=/root", "PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8"]
        return ["nsenter", f"--target={self.pid}", "--all", "/usr/bin/env", "-i", *variables]

    def session(self, user):
        """Returns the prefix that runs a command in a login session, with the caller's standard streams."""
        options = ["--quiet", "--pipe", "--wait", "--collect", f"--uid={user}", "--setenv=LANG=C.UTF-8"]
        # The default description would put the command line in the journal.
        options.append("--description=Login session")
        return ["systemd-run", *options, "--property=PAMName=runuser-l", "--property=WorkingDirectory=~", "--"]

    def run(self, *command, user=None, **options):
        return run(*self.enter(), *(self.session(user) if user else []), *command, **options)

    def path(self, path):
        return Path(f"/proc/{self.pid}/root{path}")

    def journal(self, *options):
        return run("journalctl", f"--directory={self.root}/var/log/journal", "--all", *options, status=None).stdout

    def save_journal(self):
        (self.suite.directory / f"{self.name}-avahi.log").write_text(self.journal("--unit=avahi*", "-n", "10"))
        programs = ["SYSLOG_IDENTIFIER=shoald", "SYSLOG_IDENTIFIER=shoal"]
        services = self.journal(*programs, "+", "UNIT=shoald.service", "+", "PRIORITY=3")
        (self.suite.directory / f"{self.name}-journal.log").write_text(services)


class Host(Container):
    def __init__(self, lan, name, address, has_avahi):
        self.address = address
        run("ip", "netns", "add", name)
        run("ip", "link", "add", "name", name, "up", "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
        for interface in ("lo", "eth0"):
            run("ip", "-n", name, "link", "set", interface, "up")
        run("ip", "-n", name, "route", "add", "default", "via", f"{SUBNET}.1")
        super().__init__(lan, name, f"/run/netns/{name}", has_avahi)

    def boot(self):
        run("ip", "link", "set", "dev", self.name, "master", "lan")
        super().boot()

    def kill(self):
        """Leaves the LAN first, because a machine that loses power does not close its connections."""
        run("ip", "link", "set", "dev", self.name, "nomaster")
        os.kill(self.pid, signal.SIGKILL)
        self.nspawn.wait()

    def power_off(self):
        # This signal asks systemd for an orderly shutdown.
        os.kill(self.pid, signal.SIGRTMIN + 4)
        self.nspawn.wait()

    def reboot(self):
        self.power_off()
        self.boot()

    def add_disk(self, path):
        """Reboots with an empty file system that keeps its content across reboots."""
        self.power_off()
        run("mount", "--mkdir", "-t", "tmpfs", "-o", "mode=755", "disk", f"{self.root}{path}")
        self.boot()

    def remove_disk(self, path):
        self.power_off()
        run("umount", f"{self.root}{path}")
        os.rmdir(f"{self.root}{path}")
        self.boot()
