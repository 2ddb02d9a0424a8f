"""What an experiment returns, and the phrases that its sentences share."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

Points = Sequence[tuple[float, float]]
Row = Mapping[str, str | float | None]


@dataclass
class Lines:
    """A graph has one or two series."""

    title: str
    conditions: str
    x_label: str
    y_label: str
    series: Mapping[str, Points]
    # The x axis of a timeline has seconds, and that of any other graph has cluster sizes.
    is_timeline: bool = False
    events: Mapping[str, float] = field(default_factory=dict)


@dataclass
class Bars:
    title: str
    conditions: str
    x_label: str
    labels: Sequence[str]
    series: Mapping[str, Sequence[float]]


Graph = Lines | Bars


@dataclass
class Result:
    method: str
    sentences: tuple[str, str]
    graphs: Mapping[str, Graph]
    tables: Mapping[str, Sequence[Row]]
    # The experiment has data, but counts as failed for this reason.
    failure: str = ""


@dataclass
class NoResult:
    reason: str
    # The experiment did not fail, but this system cannot run it.
    is_skipped: bool = False


def number(value: str | float | None) -> str:
    """Formats a count in full, and a measurement with about three digits. None has no value, such as a ratio to 0."""
    if value is None or isinstance(value, str):
        return "–" if value is None else value
    decimals = 0 if isinstance(value, int) or value >= 100 else 1 if value >= 10 else 2
    return f"{value:,.{decimals}f}"


def ratio(part: float, whole: float) -> float | None:
    return part / whole if whole else None


def span(values: Sequence[float]) -> str:
    low, high = number(min(values)), number(max(values))
    return low if low == high else f"{low} to {high}"


def by_size(points: Points, unit: str) -> str:
    """Describes the smallest and the largest cluster, as in "2 s with 4 peers and 5 s with 12 peers"."""
    return " and ".join(f"{number(value)} {unit} with {size} peers" for size, value in sorted({points[0], points[-1]}))


def column(rows: Sequence[Mapping[str, float | None]], x: str, y: str) -> Points:
    pairs = ((row[x], row[y]) for row in rows)
    return [(first, second) for first, second in pairs if first is not None and second is not None]
