//! Charts a comparison's throughput, with one panel per operation and size.

use super::plan::{Operation, System};
use super::results::{Comparison, Row};
use crate::plot::figure::{Colour, Figure, Panel, Point, Series, Shape, XAxis};

pub(super) fn figure(comparison: &Comparison) -> Figure {
    let mut rows: Vec<&Row> = comparison.rows.iter().collect();
    // These run at every size, so they form a grid. The other operations appear only if they ran alone.
    let in_grid = |row: &&Row| {
        matches!(row.cell.operation, Operation::Put | Operation::FirstGet | Operation::Get)
    };
    if rows.iter().any(in_grid) {
        rows.retain(in_grid);
    }
    rows.sort_by_key(|row| (row.cell.operation, row.cell.size));
    let workloads = rows.chunk_by(|a, b| a.cell.workload() == b.cell.workload());
    let mut caption = format!("Higher is better. {}", comparison.conditions());
    for (system, note) in [
        (System::Seaweedfs, " By default, SeaweedFS does not sync writes."),
        (System::Minio, " MinIO is a single process and writes half the bytes."),
    ] {
        if comparison.systems.contains_key(&system) {
            caption.push_str(note);
        }
    }
    if !comparison.holds() {
        caption.push_str(" This run had failures; see its tables.");
    }
    Figure {
        name: "compare",
        title: "S3 throughput with three nodes and three copies".to_owned(),
        columns: comparison.rows.chunk_by(|a, b| a.cell.size == b.cell.size).count(),
        panels: workloads.map(|rows| panel(comparison, rows)).collect(),
        caption,
    }
}

/// `rows` is not empty, and its cells differ only in the number of clients.
fn panel(comparison: &Comparison, rows: &[&Row]) -> Panel {
    let (unit, factor) = rows[0].cell.unit();
    let series = comparison.systems.keys().map(|&system| {
        let points = rows.iter().zip(0_u32..).filter_map(|(row, x)| {
            Some(Point::new(x.into(), row.median(system)?.ops_per_s * factor))
        });
        let colour = match system {
            System::Shoal => Colour::Blue,
            System::Seaweedfs => Colour::Green,
            System::SeaweedfsFsync => Colour::Sky,
            System::Garage => Colour::Orange,
            System::Minio => Colour::Purple,
        };
        let name = system.name().to_owned();
        Series { name, colour, shape: Shape::Bars, points: points.collect() }
    });
    Panel {
        title: rows[0].cell.workload(),
        x: XAxis::names("clients", rows.iter().map(|row| row.cell.clients.to_string()).collect()),
        y_label: unit.to_owned(),
        series: series.collect(),
        ..Panel::default()
    }
}
