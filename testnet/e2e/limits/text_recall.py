"""Measures how many of the words that pdftotext or LibreOffice finds are in Shoal's text.

Each file contributes its distinct words, including numbers. The check fails if Shoal finds less than 95% of them in
any format. Python's own parser is the reference for e-mail. A text file's encoding is the part of its name before the
extension, as in notes.cp1251.txt, and otherwise UTF-8.
"""

import argparse
import codecs
import email
import email.policy
import hashlib
import re
import subprocess
import tempfile
import unicodedata
from dataclasses import dataclass
from pathlib import Path

from harness.processes import TIMEOUT_S, run
from harness.suite import Suite, absolute_path

RECALL_MIN = 0.95
WRITER_TEXT = "txt:Text (encoded):UTF8"
# Every sheet as UTF-8, with values as they are entered rather than as they are formatted.
CALC_TEXT = "csv:Text - txt - csv (StarCalc):9,34,76,1,,0,false,true,false,false,false,-1"
EXPORTS = {
    **dict.fromkeys(["docx", "odt", "fodt", "html"], WRITER_TEXT),
    **dict.fromkeys(["xlsx", "ods", "fods"], CALC_TEXT),
    **dict.fromkeys(["pptx", "odp", "fodp", "odg"], "pdf"),
}
FORMATS = sorted([*EXPORTS, "pdf", "eml", "txt"])
# Chinese and Japanese have no spaces, so each of their characters counts as a word.
UNSPACED = "\u3041-\u30fa\u3400-\u9fff"
WORD = re.compile(rf"[{UNSPACED}]|[^\W_{UNSPACED}]+")


def words(text: str) -> set[str]:
    return set(WORD.findall(unicodedata.normalize("NFC", text).lower()))


def as_typed(text: str) -> str:
    """Spells out ligatures and drops soft hyphens. Only references get this help."""
    forms = "[\u0132\u0133\u2f00-\u2fd5\ufb00-\ufdff\ufe70-\ufefc\U0001d400-\U0001d7ff]"
    return re.sub(forms, lambda form: unicodedata.normalize("NFKC", form[0]), text.replace("\xad", ""))


def pdf_text(path: Path) -> str:
    return run("pdftotext", "-enc", "UTF-8", path, "-").stdout


def plain_text(path: Path) -> str:
    try:
        encoding = codecs.lookup(Path(path.stem).suffix[1:]).name
    except LookupError:
        encoding = "utf-8"
    return path.read_text(encoding)


@dataclass
class References:
    """Produces the reference texts, and caches LibreOffice's by the hash of the file."""

    scratch: Path
    cache: Path

    def text(self, path: Path) -> str:
        match path.suffix[1:].lower():
            case "pdf":
                return pdf_text(path)
            case "txt":
                return plain_text(path)
            case "eml":
                return self.mail_text(path)
            case kind:
                return self.office_text(path.read_bytes(), kind)

    def mail_text(self, path: Path) -> str:
        content = path.read_bytes()
        if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            content = content.decode("utf-16").encode()
        message = email.message_from_bytes(content, policy=email.policy.default)
        texts = [str(message.get(name, "")) for name in ("From", "To", "Cc", "Subject")]
        for part in message.walk():
            if part.get_content_type() == "text/plain":
                texts.append(part.get_content())
            elif part.get_content_type() == "text/html":
                texts.append(self.office_text(part.get_content().encode("ascii", "xmlcharrefreplace"), "html"))
        return "\n".join(texts)

    def office_text(self, content: bytes, kind: str) -> str:
        if kind == "html":
            # Without its addresses, a page cannot make LibreOffice download pictures or frames.
            content = re.sub(rb"(?i)\b(src|href|background|data|url)(?=\s*[=(])", rb"x-\1", content)
        cached = self.cache / hashlib.sha256(EXPORTS[kind].encode() + content).hexdigest()
        if not cached.exists():
            cached.write_text(self.convert(content, kind), "utf-8")
        return cached.read_text("utf-8")

    def convert(self, content: bytes, kind: str) -> str:
        source = self.scratch / f"sample.{kind}"
        source.write_bytes(content)
        options = [f"-env:UserInstallation={(self.scratch / 'profile').as_uri()}", "--headless"]
        if kind == "html":
            options.append("--infilter=HTML (StarWriter)")
        with tempfile.TemporaryDirectory() as folder:
            run("soffice", *options, "--convert-to", EXPORTS[kind], "--outdir", folder, source)
            paths = sorted(Path(folder).iterdir())
            if not paths:
                raise ValueError("LibreOffice cannot open it")
            return "\n".join(pdf_text(path) if path.suffix == ".pdf" else path.read_text("utf-8") for path in paths)


def check_format(kind: str, paths: list[Path], references: References, command: list[str]) -> bool:
    """Prints the recall of one format and of its weak files, and returns whether it is high enough."""
    found = total = 0
    recalls = []
    for path in paths:
        try:
            expected = words(as_typed(references.text(path)))
        except (AssertionError, subprocess.SubprocessError, ValueError, LookupError) as error:
            print(f"  {path.name}: not counted, no reference: {error}")
            continue
        if not expected:
            print(f"  {path.name}: not counted, the reference has no words")
            continue
        with path.open("rb") as file:
            result = subprocess.run(command, stdin=file, capture_output=True, check=False, timeout=TIMEOUT_S)
        missing = expected - words(result.stdout.decode())
        found += len(expected) - len(missing)
        total += len(expected)
        recalls.append(1 - len(missing) / len(expected))
        if recalls[-1] < RECALL_MIN:
            detail = result.stderr.decode().strip() if result.returncode else f"missing {sorted(missing)[:8]}"
            print(f"  {path.name}: {recalls[-1]:.1%} of {len(expected)} words, {detail}")
    if not total:
        print(f"{kind}: no file has a reference text")
        return False
    mean = sum(recalls) / len(recalls)
    print(f"{kind}: {found / total:.1%} of {total} words in {len(recalls)} files (mean per file {mean:.1%})")
    return found / total >= RECALL_MIN


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("samples_dir", type=absolute_path, help="a folder of documents, searched recursively")
    parser.add_argument("--hide-pdftotext", action="store_true", help="measure Shoal's built-in PDF parser")
    parser.add_argument("--cache", type=absolute_path, metavar="DIR", help="keep LibreOffice's texts here between runs")
    parser.add_argument("--format", action="append", choices=FORMATS, help="check only this format (repeatable)")


def main(suite: Suite) -> None:
    args = suite.options
    samples: dict[str, list[Path]] = {}
    for path in sorted(args.samples_dir.rglob("*")):
        if path.is_file() and (kind := path.suffix[1:].lower()) in (args.format or FORMATS):
            samples.setdefault(kind, []).append(path)
    assert samples, f"{args.samples_dir} has no documents to check"
    references = References(suite.directory, args.cache or suite.directory)
    references.cache.mkdir(parents=True, exist_ok=True)
    prefix = ["env", f"PATH={suite.directory}"] if args.hide_pdftotext else []
    command = [*prefix, f"{args.binaries}/shoald", "extract-text"]
    failed = [kind for kind, paths in samples.items() if not check_format(kind, paths, references, command)]
    assert not failed, f"recall is below {RECALL_MIN:.0%} for: {', '.join(failed)}"
