"""One Chromium that stays open for a whole test. Its steps are in testnet/browser/support/remote.js."""

import json
import shutil
import subprocess

from harness.files import REPOSITORY
from harness.processes import run


class Browser:
    def __init__(self, suite, root):
        # Chromium reads this database from the home directory, which is the test's own.
        database = suite.directory / ".pki/nssdb"
        database.mkdir(parents=True)
        run("certutil", "-d", f"sql:{database}", "-N", "--empty-password")
        run("certutil", "-d", f"sql:{database}", "-A", "-n", "Shoal", "-t", "C,,", "-i", root)
        chromium = shutil.which(suite.caller_environment.get("CHROMIUM", "chromium"))
        assert chromium, "Chromium is missing; install it or set CHROMIUM"
        command = ["env", "TMPDIR=/run", "node", REPOSITORY / "testnet/browser/support/remote.js", chromium]
        pipe = subprocess.PIPE
        with (suite.directory / "browser.log").open("w") as log:
            self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=log, text=True)
        suite.stack.callback(self.process.kill)

    def step(self, name, *arguments):
        print(json.dumps([name, *arguments]), file=self.process.stdin, flush=True)
        reply = self.process.stdout.readline()
        assert reply, f"the browser failed in {name}; see browser.log above"
        return json.loads(reply)
