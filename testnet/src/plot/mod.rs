//! Runs measurements and saves them as charts in SVG, PNG and CSV form.
//!
//! Each chart starts its own network, except the work-stealing one, which uses the simulator. Data
//! is never smoothed, and y axes start at zero.

mod command;
mod draw;
mod failure;
pub(crate) mod figure;
mod growth;
mod healing;
mod load;
mod series;
mod stealing;

pub use command::{PlotArgs, main};
pub(crate) use draw::save;
