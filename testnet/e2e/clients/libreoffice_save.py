"""Saves a document with LibreOffice Writer once for each line of input, which becomes its text.

With `--append` after the path, the line is added to the text. It prints a line after each save.
Run it with the Python that has LibreOffice's `uno` module.
"""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import uno

TIMEOUT_S = 300


def connect(address: str) -> Any:
    """Returns the desktop of the LibreOffice that listens at an address, once it has started."""
    resolver = uno.getComponentContext().ServiceManager.createInstance("com.sun.star.bridge.UnoUrlResolver")
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(uno.getClass("com.sun.star.connection.NoConnectException")):
            context = resolver.resolve(f"uno:{address}StarOffice.ComponentContext")
            return context.ServiceManager.createInstanceWithContext("com.sun.star.frame.Desktop", context)
        time.sleep(0.2)
    sys.exit("LibreOffice did not start")


def save(desktop: Any, path: Path, text: str) -> None:
    hidden = uno.createUnoStruct("com.sun.star.beans.PropertyValue", Name="Hidden", Value=True)
    exists = path.exists()
    source = path.as_uri() if exists else "private:factory/swriter"
    document = desktop.loadComponentFromURL(source, "_blank", 0, (hidden,))
    document.Text.String = f"{document.Text.String} {text}" if "--append" in sys.argv else text
    if exists:
        document.store()
    else:
        document.storeAsURL(path.as_uri(), ())
    document.close(True)


def main() -> None:
    address = f"pipe,name=shoal-{os.getpid()};urp;"
    command = ["soffice", "--headless", "--norestore", f"--accept={address}"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, start_new_session=True) as office:
        try:
            desktop = connect(address)
            for line in sys.stdin:
                save(desktop, Path(sys.argv[1]), line.strip())
                print("saved", flush=True)
            # LibreOffice may exit before it answers.
            with suppress(uno.getClass("com.sun.star.lang.DisposedException")):
                desktop.terminate()
            office.wait(TIMEOUT_S)
        finally:
            if office.poll() is None:
                os.killpg(office.pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
