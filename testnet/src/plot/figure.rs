//! The data model of a chart: panels, axes and series.
//!
//! Axis ranges, ticks, labels and the CSV export are derived here. `draw` does the rendering.

const TICKS_MAX: usize = 8;

/// A chart with one or more panels.
#[derive(Clone, Debug, Default)]
pub(crate) struct Figure {
    /// The base name of the output files.
    pub(crate) name: &'static str,
    pub(crate) title: String,
    /// Panels per row.
    pub(crate) columns: usize,
    pub(crate) panels: Vec<Panel>,
    /// What was measured, and how.
    pub(crate) caption: String,
}

/// Series that share a pair of axes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Panel {
    pub(crate) title: String,
    pub(crate) x: XAxis,
    pub(crate) y_label: String,
    /// Upper limit of the y axis. Larger values are clipped and labelled.
    pub(crate) y_cut: Option<f64>,
    pub(crate) series: Vec<Series>,
    pub(crate) marks: Vec<Mark>,
}

/// A numeric axis that starts at zero, or a categorical axis.
#[derive(Clone, Debug, Default)]
pub(crate) struct XAxis {
    /// Includes the unit.
    pub(crate) label: String,
    /// Category labels at positions 0, 1, 2 and so on. Empty for a numeric axis.
    pub(crate) names: Vec<String>,
    /// Minimum extent of a numeric axis, so that stacked panels can share a scale.
    pub(crate) end: f64,
}

#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub(crate) name: String,
    pub(crate) colour: Colour,
    pub(crate) shape: Shape,
    pub(crate) points: Vec<Point>,
}

/// The Okabe-Ito palette, which is distinguishable with colour blindness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Colour {
    Ink,
    Orange,
    Sky,
    Green,
    Yellow,
    Blue,
    Vermillion,
    Purple,
}

/// How a series is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Line,
    ThickLine,
    /// A line with the minimum and maximum at each point.
    Whiskers,
    /// A bar per category, grouped with those of the other series.
    Bars,
    /// A dashed horizontal line across each category's bars.
    Level,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    pub(crate) x: f64,
    pub(crate) y: f64,
    /// The minimum and maximum of the values whose mean is `y`.
    pub(crate) spread: Option<(f64, f64)>,
}

/// An event, drawn as a vertical line.
#[derive(Clone, Debug)]
pub(crate) struct Mark {
    pub(crate) x: f64,
    /// Empty if another panel shows the label.
    pub(crate) label: String,
}

impl Point {
    pub(crate) const fn new(x: f64, y: f64) -> Self {
        Self { x, y, spread: None }
    }

    /// Returns the mean of `figures` with their range, or `None` if there are none.
    pub(crate) fn mean_of(x: f64, figures: &[f64]) -> Option<Self> {
        let least = figures.iter().copied().min_by(f64::total_cmp)?;
        let most = figures.iter().copied().max_by(f64::total_cmp)?;
        let y = figures.iter().sum::<f64>() / figures.len() as f64;
        Some(Self { x, y, spread: Some((least, most)) })
    }
}

impl XAxis {
    pub(crate) fn numbers(label: &str) -> Self {
        Self { label: label.to_owned(), ..Self::default() }
    }

    /// Creates a categorical axis.
    pub(crate) fn names(label: &str, names: Vec<String>) -> Self {
        Self { label: label.to_owned(), names, ..Self::default() }
    }

    /// Returns the axis range, given the largest x of any point or mark.
    fn range(&self, furthest: f64) -> (f64, f64) {
        match self.names.len() {
            0 if furthest.max(self.end) > 0.0 => (0.0, furthest.max(self.end)),
            0 => (0.0, 1.0),
            names => (-0.5, names as f64 - 0.5),
        }
    }
}

impl Panel {
    pub(crate) fn x_range(&self) -> (f64, f64) {
        let points = self.series.iter().flat_map(|series| &series.points).map(|point| point.x);
        let marks = self.marks.iter().map(|mark| mark.x);
        self.x.range(points.chain(marks).fold(0.0, f64::max))
    }

    pub(crate) fn x_ticks(&self) -> Vec<f64> {
        let (_, end) = self.x_range();
        match self.x.names.len() {
            0 => ticks(end).into_iter().filter(|tick| *tick <= end).collect(),
            names => (0..names).map(|at| at as f64).collect(),
        }
    }

    /// Returns the label at a position on the x axis.
    pub(crate) fn x_text(&self, x: f64) -> String {
        if self.x.names.is_empty() {
            return number(x);
        }
        let found =
            self.x.names.iter().zip(0u32..).find(|(_, at)| (f64::from(*at) - x).abs() < 0.1);
        found.map_or(String::new(), |(name, _)| name.clone())
    }

    /// Returns the y ticks, from zero to the first one at or above the largest value or the clip
    /// limit.
    pub(crate) fn y_ticks(&self) -> Vec<f64> {
        let most = self.most();
        ticks(self.y_cut.map_or(most, |cut| most.min(cut)))
    }

    /// Returns whether any value is clipped.
    pub(crate) fn is_cut(&self) -> bool {
        self.y_cut.is_some_and(|cut| self.most() > cut)
    }

    fn most(&self) -> f64 {
        let points = self.series.iter().flat_map(|series| &series.points);
        let each = points.map(|point| point.spread.map_or(point.y, |(_, most)| most.max(point.y)));
        each.fold(0.0, f64::max)
    }
}

impl Figure {
    /// Returns the first series with each name.
    pub(crate) fn legend(&self) -> Vec<&Series> {
        let mut shown: Vec<&Series> = Vec::new();
        for series in self.panels.iter().flat_map(|panel| &panel.series) {
            if shown.iter().all(|other| other.name != series.name) {
                shown.push(series);
            }
        }
        shown
    }

    /// Exports all points and labelled marks as CSV.
    pub(crate) fn csv(&self) -> String {
        let mut rows = vec!["panel,series,x,y,least,most".to_owned()];
        for panel in &self.panels {
            let title = quoted(&panel.title);
            for series in &panel.series {
                let name = quoted(&series.name);
                rows.extend(series.points.iter().map(|Point { x, y, spread }| {
                    let is_named = !panel.x.names.is_empty();
                    let at = if is_named { quoted(&panel.x_text(*x)) } else { x.to_string() };
                    let spread =
                        spread.map_or(",".to_owned(), |(least, most)| format!("{least},{most}"));
                    format!("{title},{name},{at},{y},{spread}")
                }));
            }
            let shown = panel.marks.iter().filter(|mark| !mark.label.is_empty());
            rows.extend(shown.map(|mark| format!("{title},{},{},,,", quoted(&mark.label), mark.x)));
        }
        rows.join("\n") + "\n"
    }
}

/// Quotes a CSV field as RFC 4180 requires.
fn quoted(field: &str) -> String {
    if field.contains([',', '"', '\n']) {
        format!("\"{}\"", field.replace('"', "\"\""))
    } else {
        field.to_owned()
    }
}

/// Returns round-numbered ticks from zero to the first one at or above `most`.
fn ticks(most: f64) -> Vec<f64> {
    if !most.is_finite() || most <= 0.0 {
        return vec![0.0, 1.0];
    }
    let scale = 10f64.powf((most / TICKS_MAX as f64).log10().floor());
    let steps = [1.0, 2.0, 5.0, 10.0].map(|step| step * scale);
    let fits = |step: &&f64| (most / **step).ceil() < TICKS_MAX as f64;
    let step = steps.iter().find(fits).copied().unwrap_or(10.0 * scale);
    // The epsilon keeps a rounding error from adding a tick.
    let last = (most / step - 1e-9).ceil();
    (0u32..).map(f64::from).take_while(|tick| *tick <= last).map(|tick| tick * step).collect()
}

/// Formats a number with thousands separators and up to three decimals, without trailing zeros.
pub(crate) fn number(value: f64) -> String {
    let text = format!("{value:.3}");
    let (whole, rest) = text.split_once('.').unwrap_or((&text, ""));
    let rest = rest.trim_end_matches('0');
    let (sign, digits) = whole.strip_prefix('-').map_or(("", whole), |digits| ("-", digits));
    let mut grouped = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    match rest {
        "" => format!("{sign}{grouped}"),
        rest => format!("{sign}{grouped}.{rest}"),
    }
}

/// Assigns each horizontal span to the first row in which it does not touch an earlier one.
pub(crate) fn assign_rows(stretches: &[(i32, i32)]) -> Vec<usize> {
    let mut ends: Vec<i32> = Vec::new();
    let mut rows = Vec::new();
    for (from, to) in stretches {
        let row = ends.iter().position(|end| end < from).unwrap_or(ends.len());
        match ends.get_mut(row) {
            Some(end) => *end = *to,
            None => ends.push(*to),
        }
        rows.push(row);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::{
        Colour, Figure, Mark, Panel, Point, Series, Shape, XAxis, assign_rows, number, ticks,
    };

    fn series(name: &str, points: &[(f64, f64)]) -> Series {
        let points = points.iter().map(|(x, y)| Point::new(*x, *y)).collect();
        Series { name: name.to_owned(), colour: Colour::Ink, shape: Shape::Line, points }
    }

    #[test]
    fn ticks_run_from_zero_to_a_round_upper_bound() {
        assert_eq!(ticks(7.0), [0.0, 1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0]);
        assert_eq!(ticks(61.0), [0.0, 10.0, 20.0, 30.0, 40.0, 50.0, 60.0, 70.0]);
        assert_eq!(ticks(2_300.0), [0.0, 500.0, 1_000.0, 1_500.0, 2_000.0, 2_500.0]);
        assert_eq!((ticks(0.0), ticks(f64::NAN)), (vec![0.0, 1.0], vec![0.0, 1.0]));
        for most in [0.013, 0.7, 1.0, 3.3, 19.0, 20.0, 21.0, 99.0, 1e6] {
            let ticks = ticks(most);
            assert!((2..=8).contains(&ticks.len()), "{most}: {ticks:?}");
            assert!(ticks[0] == 0.0 && ticks[ticks.len() - 1] >= most * 0.999_999, "{ticks:?}");
            assert!(ticks[ticks.len() - 2] < most, "{most} leaves room above: {ticks:?}");
        }
    }

    #[test]
    fn the_y_axis_covers_whiskers_up_to_the_clip_limit() {
        let mut panel = Panel { series: vec![series("a", &[(0.0, 3.0)])], ..Panel::default() };
        panel.series[0].points[0].spread = Some((1.0, 9.5));
        assert_eq!(panel.y_ticks().last(), Some(&10.0));
        panel.y_cut = Some(3.0);
        assert_eq!((panel.y_ticks().last(), panel.is_cut()), (Some(&3.0), true));
        panel.y_cut = Some(50.0);
        assert_eq!((panel.y_ticks().last(), panel.is_cut()), (Some(&10.0), false));
    }

    #[test]
    fn the_x_axis_covers_all_points_marks_and_categories() {
        let mut panel = Panel { series: vec![series("a", &[(2.0, 1.0)])], ..Panel::default() };
        panel.marks.push(Mark { x: 7.3, label: String::new() });
        assert_eq!(panel.x_range(), (0.0, 7.3));
        assert_eq!(panel.x_ticks().last(), Some(&7.0));
        panel.x.end = 8.1;
        assert_eq!(panel.x_range(), (0.0, 8.1));
        panel.x.end = 1.0;
        assert_eq!(panel.x_range(), (0.0, 7.3));
        panel.x = XAxis::names("peers", vec!["3".to_owned(), "4".to_owned()]);
        assert_eq!(panel.x_range(), (-0.5, 1.5));
        assert_eq!(panel.x_ticks(), [0.0, 1.0]);
        assert_eq!((panel.x_text(1.0), panel.x_text(0.5)), ("4".to_owned(), String::new()));
    }

    #[test]
    fn numbers_have_separators_and_no_trailing_zeros() {
        let shown = [0.0, 0.25, 7.0, 1_500.0, 1_234_567.0, -4_000.5].map(number);
        assert_eq!(shown, ["0", "0.25", "7", "1,500", "1,234,567", "-4,000.5"]);
        assert_eq!(number(0.1 + 0.2), "0.3");
    }

    #[test]
    fn overlapping_labels_get_separate_rows() {
        assert_eq!(assign_rows(&[(0, 10), (5, 15), (11, 20), (16, 30), (17, 18)]), [0, 1, 0, 1, 2]);
        assert_eq!(assign_rows(&[]), [0usize; 0]);
    }

    #[test]
    fn a_mean_includes_its_range() {
        let found = Point::mean_of(1.0, &[4.0, 1.0, 7.0]).unwrap();
        assert_eq!((found.y, found.spread), (4.0, Some((1.0, 7.0))));
        assert_eq!(Point::mean_of(1.0, &[]), None);
    }

    #[test]
    fn the_legend_lists_each_name_once() {
        let panel = Panel { series: vec![series("a", &[]), series("b", &[])], ..Panel::default() };
        let figure = Figure { panels: vec![panel.clone(), panel], ..Figure::default() };
        let names: Vec<&str> = figure.legend().iter().map(|series| series.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
    }

    #[test]
    fn the_csv_contains_every_point_and_mark() {
        let mut panel = Panel {
            title: "of \"two\", both".to_owned(),
            series: vec![series("a", &[(0.5, 2.0), (1.0, 3.0)])],
            marks: vec![
                Mark { x: 0.7, label: "killed".to_owned() },
                Mark { x: 0.8, label: String::new() },
            ],
            ..Panel::default()
        };
        panel.series[0].points[1].spread = Some((1.0, 4.0));
        let figure = Figure { panels: vec![panel], ..Figure::default() };
        let rows = [
            "panel,series,x,y,least,most",
            "\"of \"\"two\"\", both\",a,0.5,2,,",
            "\"of \"\"two\"\", both\",a,1,3,1,4",
            "\"of \"\"two\"\", both\",killed,0.7,,,",
            "",
        ];
        assert_eq!(figure.csv(), rows.join("\n"));
    }
}
