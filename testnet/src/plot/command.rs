//! `testnet plot`: parses the options, runs the selected measurements and saves their charts.

use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, ValueEnum};

use super::{draw, failure, growth, healing, stealing};
use crate::bench::scratch::Scratch;

/// The available charts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Plot {
    /// Requests per peer before, during and after a leader failure.
    Failure,
    /// Load and stored data per peer as the cluster grows.
    Growth,
    /// Missing replicas and copy rate after a join and after a permanent peer loss.
    Healing,
    /// Load balance of each work-stealing strategy.
    Stealing,
}

/// Run measurements on real daemons and plot the results.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example: testnet plot --only failure --out /tmp/plots")]
pub struct PlotArgs {
    /// Draw only this plot.
    #[arg(value_name = "NAME", value_enum, conflicts_with = "only")]
    name: Option<Plot>,
    /// Same as the NAME argument.
    #[arg(long, value_name = "NAME", value_enum)]
    only: Option<Plot>,
    /// Output directory for the charts and their data.
    #[arg(long, value_name = "DIR", default_value = "plots")]
    out: PathBuf,
    /// Parent directory for temporary daemon data (default: `$TMPDIR`).
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

/// Measures and draws the selected charts.
///
/// # Errors
/// A daemon fails, or a chart cannot be written. The networks are still shut down.
pub async fn main(args: &PlotArgs, out: &mut (impl Write + Send)) -> anyhow::Result<()> {
    std::fs::create_dir_all(&args.out)
        .with_context(|| format!("cannot create {}", args.out.display()))?;
    let scratch = Scratch::make(args.dir.as_deref())?;
    for plot in Plot::value_variants() {
        if args.name.or(args.only).is_some_and(|only| only != *plot) {
            continue;
        }
        let mut figure = match plot {
            Plot::Failure => failure::measure(&scratch).await?,
            Plot::Growth => growth::measure(&scratch).await?,
            Plot::Healing => healing::measure(&scratch).await?,
            Plot::Stealing => stealing::measure().await?,
        };
        figure.caption = format!("{} {}", figure.caption, machine(*plot)?);
        for path in draw::save(&figure, &args.out)? {
            writeln!(out, "{}", path.display())?;
        }
    }
    Ok(())
}

/// Describes the machine and its load, for the caption.
fn machine(plot: Plot) -> anyhow::Result<String> {
    if plot == Plot::Stealing {
        return Ok(String::new());
    }
    let cores = std::thread::available_parallelism()?;
    // The one-minute load average, if the system provides it.
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = text
        .split_whitespace()
        .next()
        .map_or(String::new(), |load| format!("; final load average {load}"));
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let processor = info
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(':'))
        .map_or(String::new(), |(_, model)| format!(" ({})", model.trim()));
    Ok(format!("Measured on one machine with {cores} cores{processor}{load}."))
}
