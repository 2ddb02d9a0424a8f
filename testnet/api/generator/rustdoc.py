"""Loads the rustdoc JSON of a workspace and resolves references between its crates."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

FORMAT_VERSION = 57

Json = Any


class UnsupportedError(Exception):
    """The release uses a construct that the generator must be taught first."""


def tagged(value: Json) -> tuple[str, Json]:
    """Splits a serialised Rust enum into its variant's name and content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


@dataclass(frozen=True)
class Definition:
    """Identifies an item across crates. The path may pass through private modules."""

    path: str
    kind: str


class Crate:
    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_bytes())
        if document["format_version"] != FORMAT_VERSION:
            raise UnsupportedError(f"{file} has format {document['format_version']}, not {FORMAT_VERSION}")
        self.items = {item["id"]: Item(self, item) for item in document["index"].values()}
        self.root = self.items[document["root"]]
        self.definitions = {
            int(item_id): Definition("::".join(entry["path"]), entry["kind"])
            for item_id, entry in document["paths"].items()
        }


class Item:
    def __init__(self, crate: Crate, item: Json) -> None:
        self.crate = crate
        self.name: str = item["name"] or ""
        self.kind, self.body = tagged(item["inner"])
        self.is_local: bool = item["crate_id"] == 0
        self.is_public: bool = item["visibility"] == "public"
        self.is_exhaustive = "non_exhaustive" not in item["attrs"]
        self.is_hidden = {"other": "#[doc(hidden)]"} in item["attrs"]

    def children(self, key: str = "items") -> list["Item"]:
        return [self.crate.items[item_id] for item_id in self.body[key]]


class Workspace:
    def __init__(self, directory: Path) -> None:
        self.crates = {file.stem: Crate(file) for file in sorted(directory.glob("*.json"))}
        self.items = {
            definition: item
            for crate in self.crates.values()
            for item_id, definition in crate.definitions.items()
            if (item := crate.items.get(item_id)) and item.is_local
        }

    def resolve(self, crate: Crate, item_id: int) -> Item | None:
        """Returns the item that `crate` refers to, or None if it belongs to a dependency."""
        item = crate.items.get(item_id)
        return item if item and item.is_local else self.items.get(crate.definitions[item_id])
