//! The format of the file in which a move lists the ranges that it could not read.
//!
//! Each line has a segment's file name, and the start and end of a range in bytes.

use std::ops::Range;

/// Yields the file name and range of each line. It passes over invalid lines, which a crash can leave.
pub fn parse(text: &str) -> impl Iterator<Item = (&str, Range<u64>)> {
    text.lines().filter_map(|line| {
        let mut words = line.split(' ');
        Some((words.next()?, words.next()?.parse().ok()?..words.next()?.parse().ok()?))
    })
}

/// Returns the line for one range.
pub fn format(name: &str, Range { start, end }: &Range<u64>) -> String {
    format!("{name} {start} {end}\n")
}
