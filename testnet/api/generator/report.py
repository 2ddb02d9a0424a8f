"""Collects the checks of one generated file, and what they leave out."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from syntax import UnnameableError


@dataclass
class Report:
    checks: list[str] = field(default_factory=list)
    omissions: set[str] = field(default_factory=set)

    def add(self, check: str) -> None:
        self.checks.append(check)

    @contextmanager
    def unless_unnameable(self, subject: str) -> Iterator[None]:
        """Lists `subject` as an omission if its check needs an item without a public path."""
        try:
            yield
        except UnnameableError as error:
            self.omissions.add(f"{subject}: {error}")

    def source(self) -> str:
        lines = ["use crate::assertions::*;", "", *self.checks, ""]
        lines += [f"// Not checked: {omission}." for omission in sorted(self.omissions)]
        return "\n".join(lines).rstrip() + "\n"
