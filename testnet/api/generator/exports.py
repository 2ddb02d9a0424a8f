"""Finds every path by which an outside program can name an item."""

from collections.abc import Iterator
from dataclasses import dataclass

from rustdoc import Item, UnsupportedError, Workspace


@dataclass(frozen=True, order=True)
class Binding:
    """A name in a module. A value and a type may share a name."""

    name: str
    is_value: bool


class Exports:
    def __init__(self, workspace: Workspace, facades: list[str], previous: set[str]) -> None:
        self.previous = previous
        self.workspace = workspace
        self.by_facade = {name: list(self._walk(name, workspace.crates[name].root)) for name in facades}
        # An item's canonical path is its shortest one in the first facade that exports it. Paths from the previous
        # check come first, so that its members are found there under the same names.
        self.canonical: dict[Item, str] = {}
        for exports in self.by_facade.values():
            for path, item in sorted(exports, key=lambda export: (export[0] not in previous, len(export[0]))):
                self.canonical.setdefault(item, path)

    def offers(self, path: str, *declarations: Item) -> bool:
        """Returns False for an item that has been hidden since its first release."""
        return path in self.previous or not any(item.is_hidden for item in declarations)

    def _walk(self, prefix: str, module: Item) -> Iterator[tuple[str, Item]]:
        for binding, item in sorted(self._bindings(prefix, module).items()):
            path = f"{prefix}::{binding.name}"
            yield path, item
            if item.kind == "module":
                yield from self._walk(path, item)

    def _bindings(self, prefix: str, module: Item) -> dict[Binding, Item]:
        explicit: dict[Binding, Item] = {}
        globbed: dict[Binding, Item] = {}
        for child in module.children():
            if not child.is_public:
                continue
            is_use = child.kind == "use"
            item = self.workspace.resolve(child.crate, child.body["id"]) if is_use else child
            if item is None:
                raise UnsupportedError(f"{module.name} re-exports {child.body['source']}, which has no rustdoc JSON")
            if is_use and child.body["is_glob"]:
                globbed |= self._bindings(prefix, item)
            else:
                name = child.body["name"] if is_use else child.name
                if self.offers(f"{prefix}::{name}", child, item):
                    explicit[Binding(name, item.kind in ("function", "constant", "static"))] = item
        return globbed | explicit
