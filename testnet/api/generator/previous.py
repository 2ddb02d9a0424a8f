"""Reads which paths the existing check names, and thereby which hidden items an earlier release offered."""

import re
from pathlib import Path


def checked_paths(directory: Path) -> set[str]:
    """Returns the paths of items, and those of their members in the form `Type::member`."""
    source = "".join(file.read_text() for file in directory.glob("*.rs"))
    # Reduces `<Type<E>>::member` and `<This as Trait>::member` to that form.
    source = re.sub(r"(<[^<>]*>)?>::", "::", source)
    paths = set(re.findall(r"\w+(?:::\w+)+", source))
    for owner, fields in re.findall(r"([\w:]+) \{ ([^{}]*) \} =>", source):
        paths.update(f"{owner}::{field}" for field in re.findall(r"\w+", fields))
    return paths
