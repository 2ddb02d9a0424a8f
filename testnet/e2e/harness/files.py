"""Generates and compares test files."""

import hashlib
import random
from collections.abc import Callable
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
MIB = 1 << 20
AWKWARD_NAMES = [
    "plain.txt", "two  spaces", "trailing space ", " leading space", "plus+sign", "100%", "%2F%20",
    "a&b=c", "what?", "#hash", "semi;colon,comma", "<xml>", "'single' \"double\"", "back\\slash",
    "tilde~star*", "[a]{b}(c)", "colon:at@$!", "caret^pipe|`", "größe", "日本語", "🐟", "e\u0301",
    ".hidden", "._finder", "dots...", "-dash", "x" * 200,
]  # fmt: skip


def random_bytes(seed: str, size: int) -> bytes:
    return random.Random(seed).randbytes(size)


def files_in(root: Path) -> dict[str, Path]:
    return {str(path.relative_to(root)): path for path in sorted(root.rglob("*")) if path.is_file()}


def digest(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def assert_same(left: Path, right: Path, describe: Callable[[Path], object] = digest) -> None:
    """Checks that two trees have the same folders, and files with the same descriptions."""

    def entries(root: Path) -> set[tuple[Path, object]]:
        return {(path.relative_to(root), "folder" if path.is_dir() else describe(path)) for path in root.rglob("*")}

    differences = entries(left) ^ entries(right)
    assert files_in(left) and not differences, f"{left} and {right} differ: {sorted(differences, key=str)[:6]}"
