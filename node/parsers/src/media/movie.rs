//! Finds the date in the index of an MP4 or QuickTime video.

use protocol_base::WallTime;

use super::Taken;
use super::boxes::{boxes, child};
use super::view::FileView;

/// The metadata key under which Apple devices record the local time.
const CREATION_DATE_KEY: &[u8] = b"com.apple.quicktime.creationdate";

/// Seconds from 1904, the epoch of a movie header, to 1970.
const MOVIE_EPOCH_SECONDS: u64 = 2_082_844_800;

/// Prefers a local time to that of the movie header, which is in UTC.
pub(super) fn date(movie: FileView<'_>) -> Option<Taken> {
    child(movie, b"meta")
        .and_then(local_date)
        .or_else(|| local_date(child(child(movie, b"udta")?, b"meta")?))
        .or_else(|| header_date(child(movie, b"mvhd")?))
}

fn local_date(meta: FileView<'_>) -> Option<Taken> {
    // This box has a version and flags in MP4, but not in QuickTime.
    let meta = if meta.big_endian(0, 4)? == 0 { meta.skip(4)? } else { meta };
    let keys = boxes(child(meta, b"keys")?.skip(8)?);
    let (number, _) = (1_u32..).zip(keys).find(|(_, key)| key.body.has(0, CREATION_DATE_KEY))?;
    let value = child(child(meta, b"ilst")?, &number.to_be_bytes())?;
    // The text follows a type and a locale.
    Taken::parse(&child(value, b"data")?.array::<19>(8)?)
}

fn header_date(header: FileView<'_>) -> Option<Taken> {
    let time_bytes = if header.big_endian(0, 1)? == 0 { 4 } else { 8 };
    let seconds = header.big_endian(4, time_bytes)?.checked_sub(MOVIE_EPOCH_SECONDS)?;
    // A program that does not know the time writes one of the two epochs.
    let seconds = u32::try_from(seconds).ok().filter(|seconds| *seconds > 0)?;
    Some(Taken::from_utc(WallTime::from_unix_millis(u64::from(seconds) * 1000)))
}
