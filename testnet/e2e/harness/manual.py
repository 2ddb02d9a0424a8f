"""Reads recipes from the manual, so that the tests run what it shows."""

import re
from collections.abc import Callable

from harness.files import REPOSITORY


def code_blocks(page: str, heading: str, language: str) -> list[str]:
    """Returns the code blocks in a language from one section of the manual."""
    text = (REPOSITORY / "docs" / page).read_text()
    (section,) = [section for section in text.split("\n## ") if section.startswith(f"{heading}\n")]
    return re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


def replace(text: str, pattern: str, replacement: Callable[[re.Match[str]], str]) -> str:
    text, count = re.subn(pattern, replacement, text)
    assert count, f"the manual has no match of {pattern}"
    return text
