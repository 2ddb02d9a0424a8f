//! Draws a progress bar on the last line of the terminal, and moves it aside for other output.
//!
//! The process has at most one bar. It never reaches the right margin, so that the `^C` which a
//! terminal echoes stays on the bar's line and is erased with it.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it draws in real time"
)]

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use indicatif::{HumanDuration, ProgressBar, ProgressDrawTarget};
use parking_lot::{Mutex, MutexGuard};
use unicode_width::UnicodeWidthStr;

use crate::layout::elide;
use crate::output::{bytes_text, columns};

/// The time between two drawings, and before the first, so that quick work shows no bar.
const DRAW_INTERVAL: Duration = Duration::from_millis(200);
/// Room for `^C` and the cursor.
const MARGIN: usize = 3;
const GAUGE_WIDTH: usize = 12;
/// A narrow terminal loses the gauge before the label gets shorter than this.
const LABEL_WIDTH_MIN: usize = 12;
/// The message of a meter that counts files.
const FILES: &str = "files";

static SCREEN: Mutex<Screen> =
    Mutex::new(Screen { turn: 0, bar: String::new(), is_mid_line: false });

struct Screen {
    /// Identifies the bar that may draw.
    turn: u64,
    /// The text on the terminal, or nothing.
    bar: String,
    /// Whether other output has left its line unfinished. A bar would overwrite it.
    is_mid_line: bool,
}

impl Screen {
    fn lock() -> MutexGuard<'static, Self> {
        SCREEN.lock()
    }

    /// Replaces the bar, and returns the previous one. Uses spaces, as not every Windows console
    /// knows escape sequences.
    fn draw(&mut self, bar: String) -> String {
        if self.is_mid_line || (bar.is_empty() && self.bar.is_empty()) {
            return String::new();
        }
        let text = format!("\r{}\r{bar}", " ".repeat(columns().saturating_sub(1)));
        drop(io::stderr().write_all(text.as_bytes()));
        std::mem::replace(&mut self.bar, bar)
    }

    fn end_turn(&mut self) {
        self.draw(String::new());
        self.turn += 1;
    }
}

/// Runs `write`, which puts `text` on the terminal, with the bar out of its way.
pub(crate) fn above<T>(text: &str, write: impl FnOnce() -> T) -> T {
    let mut screen = Screen::lock();
    let bar = screen.draw(String::new());
    let written = write();
    if !text.is_empty() {
        screen.is_mid_line = !text.ends_with('\n');
    }
    screen.draw(bar);
    written
}

/// A bar's right to draw, which ends at the latest when the last clone of the bar is dropped.
#[derive(Debug)]
struct Turn(u64);

impl Turn {
    fn end(&self) {
        let mut screen = Screen::lock();
        if screen.turn == self.0 {
            screen.end_turn();
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.end();
    }
}

/// A progress bar, which is hidden unless standard error is a terminal.
#[derive(Clone, Debug)]
pub struct Progress {
    /// Counts the bytes and estimates the rate. It does not draw.
    meter: ProgressBar,
    turn: Option<Arc<Turn>>,
}

impl Progress {
    /// Starts a bar in place of the current one. Without a total, it shows the elapsed time.
    pub fn start(label: &str, bytes_total: Option<u64>) -> Self {
        let meter = ProgressBar::with_draw_target(bytes_total, ProgressDrawTarget::hidden());
        if ProgressDrawTarget::stderr().is_hidden() {
            return Self { meter, turn: None };
        }
        let turn = {
            let mut screen = Screen::lock();
            screen.end_turn();
            screen.turn
        };
        let (label, watched) = (label.to_owned(), meter.clone());
        // Without a thread, the work continues without a bar.
        drop(thread::Builder::new().spawn(move || draw_during(turn, &label, &watched)));
        Self { meter, turn: Some(Arc::new(Turn(turn))) }
    }

    /// Like [`Self::start`], for content that goes to `output`. Only a regular file gets a bar,
    /// because the reader of a pipe may print to the same terminal.
    pub fn start_for(output: &File, label: &str, bytes_total: Option<u64>) -> Self {
        let is_file = output.metadata().is_ok_and(|metadata| metadata.is_file());
        if is_file { Self::start(label, bytes_total) } else { Self::hidden() }
    }

    /// Like [`Self::start`], for work that is counted in files instead of bytes.
    pub fn of_files(label: &str) -> Self {
        let progress = Self::start(label, None);
        progress.meter.set_message(FILES);
        progress
    }

    /// Returns a bar that is never drawn.
    pub fn hidden() -> Self {
        Self { meter: ProgressBar::hidden(), turn: None }
    }

    pub fn add(&self, bytes: u64) {
        self.meter.inc(bytes);
    }

    pub fn position(&self) -> u64 {
        self.meter.position()
    }

    /// Sets the position of a bar whose total can change.
    pub fn set(&self, bytes: u64, bytes_total: u64) {
        self.meter.set_length(bytes_total);
        self.meter.set_position(bytes);
    }

    /// Subtracts bytes that must be transferred again.
    pub fn subtract(&self, bytes: u64) {
        self.meter.dec(bytes);
    }

    /// Removes the bar.
    pub fn finish(&self) {
        if let Some(turn) = &self.turn {
            turn.end();
        }
    }

    /// Removes the current bar, even if an abandoned task still holds it.
    pub fn finish_all() {
        Screen::lock().end_turn();
    }
}

fn draw_during(turn: u64, label: &str, meter: &ProgressBar) {
    loop {
        thread::sleep(DRAW_INTERVAL);
        meter.tick();
        let mut screen = Screen::lock();
        if screen.turn != turn {
            return;
        }
        screen.draw(describe(label, meter, columns().saturating_sub(MARGIN)));
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn describe(label: &str, meter: &ProgressBar, width: usize) -> String {
    let (done, rate) = (meter.position(), bytes_text(meter.per_sec() as u64));
    let mut figures = match (meter.length(), bytes_text(done)) {
        _ if done == 0 => format!(" {:#}", HumanDuration(meter.elapsed())),
        (Some(total), _) if meter.message() == FILES => format!(" {done} of {total} {FILES}"),
        (None, done) => format!(" {done}, {rate}/s"),
        (Some(total), done) => {
            format!(
                " {done} of {}, {rate}/s, {:#} left",
                bytes_text(total),
                HumanDuration(meter.eta())
            )
        }
    };
    if let Some(total) = meter.length().filter(|total| *total > 0) {
        let filled = (done.min(total) as f64 / total as f64 * GAUGE_WIDTH as f64) as usize;
        let gauge = format!(" [{:GAUGE_WIDTH$}]", "=".repeat(filled));
        if LABEL_WIDTH_MIN + gauge.len() + figures.len() <= width {
            figures.insert_str(0, &gauge);
        }
    }
    let label = elide(label, width.saturating_sub(figures.width()).max(LABEL_WIDTH_MIN));
    elide(&(label + &figures), width)
}

#[cfg(test)]
mod tests {
    use indicatif::{ProgressBar, ProgressDrawTarget};
    use unicode_width::UnicodeWidthStr;

    use super::describe;

    #[test]
    fn a_bar_fits_every_width() {
        let label = "写真\x1b[2J\n".repeat(30);
        for (done, total) in [(0, None), (5, None), (0, Some(0)), (7, Some(3)), (1, Some(1 << 50))]
        {
            let meter = ProgressBar::with_draw_target(total, ProgressDrawTarget::hidden());
            meter.set_position(done);
            for width in 1..130 {
                let bar = describe(&label, &meter, width);
                assert!(bar.width() <= width && !bar.contains(char::is_control), "{bar:?}");
            }
        }
    }
}
