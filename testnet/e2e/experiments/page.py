"""Lays out the results as one HTML page without scripts or other files."""

from collections.abc import Mapping, Sequence
from html import escape

from experiments.results import NoResult, Result, Row, number
from experiments.svg import draw

# A longer table starts closed.
OPEN_ROWS_MAX = 16
STYLE = """
:root { color-scheme: light dark; --page: #f4f6f8; --ink: #1c2430; --faint: #566170; --rule: #d0d6de; --bad: #b42318 }
@media (prefers-color-scheme: dark) {
  :root { --page: #0d1117; --ink: #e6edf3; --faint: #a3aebb; --rule: #333c48; --bad: #ff8b80 } }
body { margin: 0 auto; padding: 8px 12px 40px; max-width: 1320px; font: 16px/1.5 system-ui, sans-serif;
  background: var(--page); color: var(--ink) }
h1, h2 { line-height: 1.25 } p { max-width: 75ch; overflow-wrap: anywhere }
section { margin-top: 32px; border-top: 1px solid var(--rule) }
.method { margin-top: 0; color: var(--faint); font-size: 14px } .problem { color: var(--bad); white-space: pre-wrap }
.row { display: flex; flex-wrap: wrap; gap: 12px; align-items: flex-start }
.graph { width: 430px; max-width: 100%; height: auto }
.data { flex: 1 1 400px; min-width: 0 }
details { width: 430px; max-width: 100%; font-size: 14px } summary { cursor: pointer; font-weight: 600 }
.scroll { overflow-x: auto } table { border-collapse: collapse; font-variant-numeric: tabular-nums }
th, td { padding: 3px 8px; border-bottom: 1px solid var(--rule); text-align: right }
th { color: var(--faint); font-weight: 400 } tr > :first-child { padding-left: 0; text-align: left }
"""


def tag(name: str, text: str, style: str = "") -> str:
    attribute = f' class="{style}"' if style else ""
    return f"<{name}{attribute}>{escape(text)}</{name}>"


def table(title: str, rows: Sequence[Row]) -> str:
    cells = [[tag("th", key) for key in rows[0]], *([tag("td", number(it)) for it in row.values()] for row in rows)]
    # A phone has room for more rows than columns.
    if len(rows) < len(rows[0]) > 4:
        cells = [list(line) for line in zip(*cells, strict=True)]
    body = "\n".join(f"<tr>{''.join(line)}</tr>" for line in cells)
    state = ' open=""' if len(cells) <= OPEN_ROWS_MAX else ""
    return f'<details{state}>{tag("summary", title)}<div class="scroll"><table>{body}</table></div></details>'


def section(question: str, outcome: Result | NoResult, build: str) -> str:
    parts = [tag("h2", question)]
    if isinstance(outcome, NoResult):
        parts.append(tag("p", f"{'Not run' if outcome.is_skipped else 'Failed'}: {outcome.reason}", "problem"))
    else:
        if outcome.failure:
            parts.append(tag("p", f"Failed: {outcome.failure}", "problem"))
        parts.append(tag("p", " ".join(outcome.sentences), "answer"))
        parts += ['<div class="row">', *(draw(graph, build) for graph in outcome.graphs.values())]
        parts += ['<div class="data">', tag("p", outcome.method, "method"), '<div class="row">']
        parts += [*(table(title, rows) for title, rows in outcome.tables.items()), "</div></div></div>"]
    return "\n".join(["<section>", *parts, "</section>\n"])


def render(outcomes: Mapping[str, Result | NoResult], build: str, introduction: str) -> str:
    """`outcomes` is keyed by question. `build` is repeated in each graph, so that a graph can stand alone."""
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>Shoal experiments</title><style>{STYLE}</style></head><body><h1>Shoal experiments</h1>\n"
        f"{tag('p', f'{build} {introduction}')}\n"
        f"{''.join(section(question, outcome, build) for question, outcome in outcomes.items())}</body></html>\n"
    )
