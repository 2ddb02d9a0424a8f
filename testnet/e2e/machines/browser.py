"""One Chromium that stays open for a whole test. Its steps are in a script in testnet/browser/support."""

import json
import shutil
import subprocess

from harness.files import REPOSITORY
from harness.processes import TIMEOUT_S, run

SCRIPTS = REPOSITORY / "testnet/browser/support"


class Browser:
    def __init__(self, suite, root, script="remote.js", name="browser"):
        self.name = name
        home = suite.directory / name
        # Chromium reads this database from the home directory.
        database = home / ".pki/nssdb"
        database.mkdir(parents=True)
        run("certutil", "-d", f"sql:{database}", "-N", "--empty-password")
        run("certutil", "-d", f"sql:{database}", "-A", "-n", "Shoal", "-t", "C,,", "-i", root)
        chromium = shutil.which(suite.caller_environment.get("CHROMIUM", "chromium"))
        assert chromium, "Chromium is missing; install it or set CHROMIUM"
        command = ["env", "TMPDIR=/run", f"HOME={home}", "node", SCRIPTS / script, chromium]
        pipe = subprocess.PIPE
        with (suite.directory / f"{name}.log").open("w") as log:
            self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=log, text=True)
        suite.stack.callback(self.process.kill)
        # The script closes Chromium at the end of its input, so that nothing writes to `home` during the clean-up.
        suite.stack.callback(self.process.communicate, timeout=TIMEOUT_S)

    def step(self, name, *arguments):
        print(json.dumps([name, *arguments]), file=self.process.stdin, flush=True)
        reply = self.process.stdout.readline()
        assert reply, f"the browser failed in {name}; see {self.name}.log above"
        return json.loads(reply)
