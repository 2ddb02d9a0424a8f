"""Draws a graph as an SVG that needs nothing else.

Labels cannot overlap: text outside the plot has a line of its own, and a tick that lacks room is left out.
"""

import math
import textwrap
from collections.abc import Iterable
from html import escape

from experiments.results import Bars, Graph, Lines, number

# The width of a phone, so that the text keeps its size there.
WIDTH = 380
MARGIN = 10
LINE = 17
# An upper bound for the mean width of a character, in the widest common font.
CHARACTER = 7.6
PLOT_HEIGHT = 190
STYLE = """
.graph { --paper: #fff; --ink: #1c2430; --faint: #566170; --grid: #dde2e8; --c0: #0b6bcb; --c1: #c2570c;
  font: 12px system-ui, sans-serif; fill: var(--ink) }
@media (prefers-color-scheme: dark) { .graph { --paper: #161b22; --ink: #e6edf3; --faint: #a3aebb; --grid: #333c48;
  --c0: #62b0ff; --c1: #ffa657 } }
.graph .paper { fill: var(--paper) } .graph .faint { fill: var(--faint) } .graph .title { font-weight: 600 }
.graph path { fill: none; stroke: currentColor; stroke-width: 2; stroke-linejoin: round }
.graph .grid { color: var(--grid); stroke-width: 1 } .graph .mark { fill: currentColor }
.graph .s0 { color: var(--c0) } .graph .s1 { color: var(--c1); stroke-dasharray: 6 3 }
.graph .event { color: var(--faint); stroke-width: 1 }
"""


class Canvas:
    def __init__(self) -> None:
        self.parts: list[str] = []
        # The top of the unused space.
        self.y: float = MARGIN

    def text(self, x: float, y: float, text: str, style: str = "faint", anchor: str = "start") -> None:
        self.parts.append(f'<text x="{x:.1f}" y="{y:.1f}" class="{style}" text-anchor="{anchor}">{escape(text)}</text>')

    def paragraph(self, text: str, style: str = "faint", x: float = MARGIN) -> None:
        for line in textwrap.wrap(text, int((WIDTH - MARGIN - x) / CHARACTER) + (0 if style == "title" else 5)):
            self.text(x, self.y + 12, line, style)
            self.y += LINE

    def path(self, points: Iterable[tuple[float, float]], style: str) -> None:
        self.parts.append(f'<path class="{style}" d="M{"L".join(f"{x:.1f} {y:.1f}" for x, y in points)}"/>')

    def box(self, x: float, y: float, width: float, height: float, style: str, radius: int = 0) -> None:
        size = f'width="{width:.1f}" height="{height:.1f}" rx="{radius}"'
        self.parts.append(f'<rect class="mark {style}" x="{x:.1f}" y="{y:.1f}" {size}/>')

    def key(self, label: str, style: str) -> None:
        """Adds a line to the legend. An event's key is vertical, like its line in the plot."""
        ends = [(12, 2), (12, 15)] if style == "event" else [(0, 8), (24, 8)]
        self.path(((MARGIN + x, self.y + y) for x, y in ends), style)
        self.paragraph(label, "", MARGIN + 32)


def ticks(highest: float, is_count: bool) -> list[float]:
    """Returns up to six round values, from 0 to at least `highest`."""
    highest = highest or 1
    power = 10.0 ** math.floor(math.log10(highest / 5))
    step = max(next(it * power for it in (1, 2, 5, 10) if it * power * 5 >= highest), is_count)
    return [index * step for index in range(math.ceil(highest / step) + 1)]


def draw_lines(canvas: Canvas, graph: Lines) -> None:
    for index, label in enumerate(graph.series):
        canvas.key(label, f"s{index}")
    for label in graph.events:
        canvas.key(label, "event")
    canvas.y += 6
    canvas.paragraph(graph.y_label)
    points = [point for series in graph.series.values() for point in series]
    y_ticks = ticks(max(y for _, y in points), all(isinstance(y, int) for _, y in points))
    x_ticks = sorted({0, *(x for x, _ in points)})
    if graph.is_timeline:
        x_ticks = ticks(max([*x_ticks, *graph.events.values()]), False)
    left, right = MARGIN + 6 + CHARACTER * max(len(f"{it:,g}") for it in y_ticks), WIDTH - MARGIN - 14
    bottom = canvas.y + 10 + PLOT_HEIGHT

    def place(x: float, y: float) -> tuple[float, float]:
        return left + (right - left) * x / x_ticks[-1], bottom - PLOT_HEIGHT * y / y_ticks[-1]

    for tick in y_ticks:
        canvas.path([place(0, tick), place(x_ticks[-1], tick)], "grid")
        canvas.text(left - 6, place(0, tick)[1] + 4, f"{tick:,g}", anchor="end")
    free_until: float = WIDTH
    for tick in reversed(x_ticks):
        centre, half = place(tick, 0)[0], CHARACTER * len(f"{tick:g}") / 2
        if centre + half <= free_until:
            canvas.text(centre, bottom + 20, f"{tick:g}", anchor="middle")
            free_until = centre - half - 4
    canvas.text((left + right) / 2, bottom + 38, graph.x_label, anchor="middle")
    for time in graph.events.values():
        canvas.path([place(time, 0), place(time, y_ticks[-1])], "event")
    for index, series in enumerate(graph.series.values()):
        placed = [place(*point) for point in series]
        if graph.is_timeline:
            # A sample holds until the next one.
            placed = [(x, y) for at, (x, _) in enumerate(placed) for _, y in placed[max(at - 1, 0) : at + 1]]
        if placed:
            canvas.path(placed, f"s{index}")
        for x, y in [] if graph.is_timeline else placed:
            canvas.box(x - 3.5, y - 3.5, 7, 7, f"s{index}", radius=0 if index else 4)
    canvas.y = bottom + 46


def draw_bars(canvas: Canvas, graph: Bars) -> None:
    for index, label in enumerate(graph.series if len(graph.series) > 1 else []):
        canvas.box(MARGIN, canvas.y + 3, 24, 10, f"s{index}")
        canvas.paragraph(label, "", MARGIN + 32)
    left = MARGIN + 6 + CHARACTER * max(map(len, graph.labels))
    canvas.y += 6
    canvas.paragraph(graph.x_label, x=left)
    highest = max(max(values) for values in graph.series.values()) or 1
    scale = (WIDTH - MARGIN - left - 6 - CHARACTER * max(4, len(number(highest)))) / highest
    for row, label in enumerate(graph.labels):
        canvas.text(left - 6, canvas.y + 4 + len(graph.series) * 8, label, "", "end")
        for index, values in enumerate(graph.series.values()):
            canvas.box(left, canvas.y + 2, values[row] * scale, 12, f"s{index}")
            canvas.text(left + values[row] * scale + 4, canvas.y + 12, number(values[row]))
            canvas.y += 16
        canvas.y += 5


def draw(graph: Graph, footnote: str) -> str:
    canvas = Canvas()
    canvas.paragraph(graph.title, "title")
    canvas.paragraph(graph.conditions)
    canvas.y += 6
    if isinstance(graph, Lines):
        draw_lines(canvas, graph)
    else:
        draw_bars(canvas, graph)
    canvas.y += 4
    canvas.paragraph(footnote)
    height = round(canvas.y + MARGIN)
    size = f'viewBox="0 0 {WIDTH} {height}" width="{WIDTH * 1.25:.0f}" height="{height * 1.25:.0f}"'
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="graph" role="img" {size}>'
        f"<title>{escape(graph.title)}</title><style>{STYLE}</style>"
        f'<rect class="paper" width="{WIDTH}" height="{height}" rx="6"/>{"".join(canvas.parts)}</svg>\n'
    )
