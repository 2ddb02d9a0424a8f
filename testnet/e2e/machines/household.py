"""What an owner types on each machine and on the laptop, and what `shoald setup` prints."""

import hashlib
import json
import os
import re
import select
import shlex
import ssl
import subprocess
from pathlib import Path

from harness.processes import TIMEOUT_S, eventually, run, transcript

from machines.containers import PACKAGE

USER = "ann"
PASSWORD = "a long walk by the sea"
SETUP = ["sudo", "shoald", "setup"]
# A question ends without a newline.
QUESTION = re.compile(r"^.*[:?\]] \Z", re.MULTILINE)


def install(host):
    host.run("useradd", "--create-home", USER)
    host.path(f"/etc/sudoers.d/{USER}").write_text(f"{USER} ALL=(ALL) NOPASSWD: ALL\n")
    host.run("sudo", "apt-get", "install", "--yes", PACKAGE, user=USER)


def type_on(host, *command):
    result = host.run(*command, user=USER)
    with Path(f"{host.name}-commands.log").open("a") as log:
        log.write(transcript(result))
    return result.stdout + result.stderr


def set_up_on_terminal(host, cluster):
    """Gives the cluster's name when asked, and accepts every other default."""
    # As the session's first process, `script` would also wait for systemd's PAM helper.
    terminal = ["setsid", "--fork", "--wait", "script", "-qec", shlex.join(SETUP), "/dev/null"]
    command = [*host.enter(), *host.session(USER), *terminal]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    output = b""
    text = ""
    questions = []
    while True:
        assert select.select([process.stdout], [], [], TIMEOUT_S)[0], f"setup stopped after:\n{text}"
        if not (chunk := os.read(process.stdout.fileno(), 65536)):
            break
        output += chunk
        text = re.sub(r"\x1b\[[\d;]*\w|\r", "", output.decode(errors="replace"))
        if (question := QUESTION.search(text)) and not select.select([process.stdout], [], [], 0.5)[0]:
            questions.append(question[0])
            assert len(questions) <= 4, questions
            process.stdin.write(f"{cluster}\n".encode() if "name" in question[0].lower() else b"\n")
    Path(f"{host.name}-terminal.log").write_text(text)
    assert process.wait() == 0 and questions, text
    return text


class Welcome:
    """The output of a first machine's set-up, and the root that it leads to."""

    def __init__(self, output):
        link = re.search(r"(https://([\w.-]+)(?::\d+)?)/#/invitation\?secret=(\S+)", output)
        trust = re.search(r"(http://\S+)/trust", output)
        assert link and trust, f"setup printed no invitation or trust page:\n{output}"
        self.invitation = link[0]
        self.url, self.name, self.secret = link.groups()
        self.root = Path(f"{self.name}.crt").absolute()
        eventually(lambda: run("curl", "-fsS", trust[0]))
        run("curl", "-fsS", "-o", self.root, f"{trust[1]}/ca.crt")
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(self.root.read_text())).hexdigest()
        assert fingerprint in re.sub(r"[\s:]", "", output.lower()), f"setup did not print {fingerprint}:\n{output}"
        self.login = ["shoal", "login", f"{self.url}/#ca={fingerprint}", "--user", "admin"]

    def ready_address(self):
        """Returns the address of the ready peer to which the name leads, if there is one."""
        options = ["--cacert", self.root, "--max-time", "2", "-o", "/dev/null", "-w", "%{remote_ip}"]
        result = run("curl", "-fsS", *options, f"{self.url}/readyz", status=None)
        return None if result.returncode else result.stdout


def wait_until_safe():
    def check():
        status = json.loads(run("shoal", "--json", "cluster", "status").stdout)
        assert [peer["raft"] for peer in status["peers"]] == ["voter"] * 3, status
        safety = status.get("safety", {})
        assert safety.get("settled") and safety["state"] == "safe" and safety["failures_tolerated"] >= 1, safety

    eventually(check)
