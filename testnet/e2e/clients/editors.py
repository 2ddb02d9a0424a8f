"""Commands that save a file as an editor does."""

from pathlib import Path

# By default, vim makes no backup of a file in a temporary directory.
VIM = ["vim", "-u", "NONE", "-i", "NONE", "-N", "-es", "-c", "set backupskip="]
LIBREOFFICE = ["/usr/bin/python3", Path(__file__).with_name("libreoffice_save.py")]
