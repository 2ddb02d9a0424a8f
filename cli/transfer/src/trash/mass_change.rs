//! Records which batches hold the old files of the newest mass change.
//!
//! If ransomware has encrypted the source, those may be the only good copies. No size limit and no lack
//! of space removes them. A mass change that a run could not finish goes on in the next run.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::{fs, io};

use chrono::{NaiveDateTime, TimeDelta, Utc};
use cli_base::platform;

use super::{STATE_DIRECTORY, TIME_FORMAT, Trash, create_state_directory};

/// A mass change that begins this soon after the last one continues it, as the passes of a watch do.
const PAUSE_MAX: TimeDelta = TimeDelta::minutes(10);

/// The times of the batches. The end is [`NaiveDateTime::MAX`] while the change goes on.
pub(super) type Period = RangeInclusive<NaiveDateTime>;

impl Trash {
    /// The file has a line with the start, and one with the end.
    fn mass_change_file(&self) -> PathBuf {
        self.root.join(STATE_DIRECTORY).join("mass-change")
    }

    pub(super) fn mass_change(&self) -> Option<Period> {
        let text = fs::read_to_string(self.mass_change_file()).ok()?;
        let mut times = text.lines().flat_map(|it| NaiveDateTime::parse_from_str(it, TIME_FORMAT));
        Some(times.next()?..=times.next().unwrap_or(NaiveDateTime::MAX))
    }

    pub fn begin_mass_change(&self) -> io::Result<()> {
        let now = Utc::now().naive_utc();
        let recent = self.mass_change().filter(|period| *period.end() >= now - PAUSE_MAX);
        self.record_mass_change(&[recent.map_or(now, |period| *period.start())])
    }

    pub fn end_mass_change(&self) -> io::Result<()> {
        match self.mass_change().filter(|period| *period.end() == NaiveDateTime::MAX) {
            Some(period) => self.record_mass_change(&[*period.start(), Utc::now().naive_utc()]),
            None => Ok(()),
        }
    }

    fn record_mass_change(&self, times: &[NaiveDateTime]) -> io::Result<()> {
        let directory = create_state_directory(&self.root)?;
        let text =
            String::from_iter(times.iter().map(|it| it.format(TIME_FORMAT).to_string() + "\n"));
        let mut file = tempfile::NamedTempFile::new_in(&directory)?;
        io::Write::write_all(&mut file, text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(self.mass_change_file())?;
        platform::sync_directory(&directory)
    }
}
