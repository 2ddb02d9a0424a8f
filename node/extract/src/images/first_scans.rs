//! Reads a progressive JPEG at an eighth of its size, from its first scans alone.
//!
//! Those scans hold the DC coefficient, the average, of each block of 8 by 8 samples (ITU-T T.81, G.1.2.1).
//! Keeping one byte per block takes 1/128 of the memory of a general decoder, which keeps every coefficient.

use super::decode::check_size;

const FRAME: u8 = 0xc2;
const HUFFMAN_TABLES: u8 = 0xc4;
const END: u8 = 0xd9;
const SCAN: u8 = 0xda;
const QUANTISATION_TABLES: u8 = 0xdb;
const RESTART_INTERVAL: u8 = 0xdd;

/// The average of each block of an image.
#[derive(Debug, Default)]
pub struct BlockAverages {
    /// The size of the full image, in pixels.
    pub size: (usize, usize),
    /// The largest sampling factors, across and down.
    sampling: (usize, usize),
    planes: Vec<Plane>,
}

#[derive(Debug)]
struct Plane {
    id: u8,
    sampling: (usize, usize),
    quantisation_table: usize,
    stride: usize,
    /// Empty until the component's scan.
    samples: Vec<u8>,
}

/// The latest definitions before a scan.
#[derive(Default)]
struct Tables<'a> {
    /// For each DC table, the number of codes of each length, and then their values.
    huffman: [Option<(&'a [u8], &'a [u8])>; 4],
    dc_quantisers: [u16; 4],
    restart_interval: usize,
}

impl BlockAverages {
    /// Returns `None` unless the file is a progressive JPEG with Huffman coding and intact first scans.
    #[must_use]
    pub fn read(file: &[u8]) -> Option<Self> {
        let mut image = Self::default();
        let mut tables = Tables::default();
        let mut rest = file.strip_prefix(b"\xff\xd8")?;
        while image.planes.is_empty() || image.planes.iter().any(|it| it.samples.is_empty()) {
            // This also skips the data of scans, in which 0xff precedes only 0 or a restart marker.
            let is_marker = |pair: &[u8]| matches!(pair, [0xff, 0xc0..=0xcf | 0xd9..=0xfe]);
            rest = &rest[rest.windows(2).position(is_marker)?..];
            let &[_, marker, high, low] = rest.first_chunk::<4>()?;
            let (segment, after) =
                rest.split_at_checked(2 + usize::from(u16::from_be_bytes([high, low])))?;
            let segment = segment.get(4..)?;
            match marker {
                FRAME if image.planes.is_empty() => image = Self::from_frame(segment)?,
                FRAME | END => return None,
                HUFFMAN_TABLES => tables.define_huffman(segment)?,
                QUANTISATION_TABLES => tables.define_quantisation(segment)?,
                RESTART_INTERVAL => {
                    tables.restart_interval = u16::from_be_bytes(*segment.first_chunk()?).into();
                }
                SCAN => image.read_scan(segment, &tables, Bits::new(after))?,
                _ => {}
            }
            rest = after;
        }
        Some(image)
    }

    /// Replaces `row` with a row of blocks. Each has one sample per component.
    pub fn row(&self, y: usize, row: &mut Vec<u8>) {
        row.clear();
        for x in 0..self.size.0.div_ceil(8) {
            row.extend(self.planes.iter().map(|plane| {
                let line = y * plane.sampling.1 / self.sampling.1;
                plane.samples[line * plane.stride + x * plane.sampling.0 / self.sampling.0]
            }));
        }
    }

    fn from_frame(segment: &[u8]) -> Option<Self> {
        let [8, y_high, y_low, x_high, x_low, count @ 1..=4, components @ ..] = segment else {
            return None;
        };
        let side = |high: &u8, low: &u8| usize::from(u16::from_be_bytes([*high, *low]));
        let mut image =
            Self { size: (side(x_high, x_low), side(y_high, y_low)), ..Self::default() };
        check_size(image.size.0, image.size.1).ok()?;
        for &[id, factors, table] in components.as_chunks::<3>().0.get(..usize::from(*count))? {
            let sampling @ (1..=4, 1..=4) = nibbles(factors) else { return None };
            image.sampling = (image.sampling.0.max(sampling.0), image.sampling.1.max(sampling.1));
            let quantisation_table = table.into();
            let samples = Vec::new();
            image.planes.push(Plane { id, sampling, quantisation_table, stride: 0, samples });
        }
        Some(image)
    }

    /// Reads a scan if it is the first of its components, and ignores it otherwise.
    fn read_scan(&mut self, header: &[u8], tables: &Tables<'_>, mut bits: Bits<'_>) -> Option<()> {
        let [1..=4, selectors @ .., first_coefficient, _, precision] = header else { return None };
        let (previous_shift, shift) = nibbles(*precision);
        if *first_coefficient != 0 || previous_shift != 0 {
            return Some(());
        }
        // The size of the image in blocks of a component that has these sampling factors.
        let (size, most) = (self.size, self.sampling);
        let blocks = |(across, down): (usize, usize)| {
            ((size.0 * across).div_ceil(8 * most.0), (size.1 * down).div_ceil(8 * most.1))
        };
        let is_interleaved = selectors.len() > 2;
        let mut parts = Vec::new();
        for &[id, table] in selectors.as_chunks::<2>().0 {
            let index = self.planes.iter().position(|it| it.id == id && it.samples.is_empty())?;
            let plane = &mut self.planes[index];
            let (columns, rows) = blocks((1, 1));
            plane.stride = columns * plane.sampling.0;
            plane.samples = vec![0; plane.stride * rows * plane.sampling.1];
            let step = i64::from(*tables.dc_quantisers.get(plane.quantisation_table)?) << shift;
            parts.push((index, (*tables.huffman.get(nibbles(table).0)?)?, step));
        }
        let first = self.planes[parts.first()?.0].sampling;
        let (columns, rows) = blocks(if is_interleaved { (1, 1) } else { first });
        let mut predictions = vec![0_i64; parts.len()];
        for unit in 0..columns * rows {
            if unit > 0 && unit.is_multiple_of(tables.restart_interval) {
                bits.restart()?;
                predictions.fill(0);
            }
            for (&(index, table, step), value) in parts.iter().zip(&mut predictions) {
                let plane = &mut self.planes[index];
                let (across, down) = if is_interleaved { plane.sampling } else { (1, 1) };
                for block in 0..across * down {
                    *value += bits.difference(table)?;
                    let x = unit % columns * across + block % across;
                    let y = unit / columns * down + block / across;
                    let level = (value.saturating_mul(step) / 8 + 128).clamp(0, 255);
                    plane.samples[y * plane.stride + x] = u8::try_from(level).ok()?;
                }
            }
        }
        Some(())
    }
}

impl<'a> Tables<'a> {
    fn define_huffman(&mut self, mut segment: &'a [u8]) -> Option<()> {
        while let [name, rest @ ..] = segment {
            let (counts, rest) = rest.split_at_checked(16)?;
            let (values, rest) =
                rest.split_at_checked(counts.iter().copied().map(usize::from).sum())?;
            if let (0, number) = nibbles(*name) {
                *self.huffman.get_mut(number)? = Some((counts, values));
            }
            segment = rest;
        }
        Some(())
    }

    fn define_quantisation(&mut self, mut segment: &[u8]) -> Option<()> {
        while let [name, rest @ ..] = segment {
            let (is_wide, number) = (*name >= 0x10, nibbles(*name).1);
            let (table, rest) = rest.split_at_checked(if is_wide { 128 } else { 64 })?;
            let first = if is_wide { [table[0], table[1]] } else { [0, table[0]] };
            *self.dc_quantisers.get_mut(number)? = u16::from_be_bytes(first);
            segment = rest;
        }
        Some(())
    }
}

fn nibbles(byte: u8) -> (usize, usize) {
    (usize::from(byte >> 4), usize::from(byte & 0xf))
}

/// The entropy-coded data of a scan.
struct Bits<'a> {
    rest: &'a [u8],
    byte: u8,
    unread_bits: u8,
}

impl<'a> Bits<'a> {
    fn new(rest: &'a [u8]) -> Self {
        Self { rest, byte: 0, unread_bits: 0 }
    }

    fn bit(&mut self) -> Option<u8> {
        if self.unread_bits == 0 {
            (self.byte, self.rest) = match self.rest {
                [0xff, 0, rest @ ..] => (0xff, rest),
                [] | [0xff, ..] => return None,
                [byte, rest @ ..] => (*byte, rest),
            };
            self.unread_bits = 8;
        }
        self.unread_bits -= 1;
        Some((self.byte >> self.unread_bits) & 1)
    }

    /// Continues after the next restart marker.
    fn restart(&mut self) -> Option<()> {
        let at = self.rest.windows(2).position(|pair| matches!(pair, [0xff, 0xd0..=0xd7]))?;
        *self = Self::new(&self.rest[at + 2..]);
        Some(())
    }

    /// Reads the difference between a block's coefficient and the previous block's.
    fn difference(&mut self, table: (&[u8], &[u8])) -> Option<i64> {
        let length @ 0..=15 = self.symbol(table)? else { return None };
        let mut value = 0_i64;
        for _ in 0..length {
            value = 2 * value + i64::from(self.bit()?);
        }
        // A leading zero marks a negative number.
        let range = 1_i64 << length;
        Some(if value < range / 2 { value + 1 - range } else { value })
    }

    fn symbol(&mut self, (counts, values): (&[u8], &[u8])) -> Option<u8> {
        // The codes of one length are consecutive, so `rank` counts from the first of them.
        let (mut rank, mut shorter_codes) = (0, 0);
        for count in counts.iter().copied().map(usize::from) {
            rank = 2 * rank + usize::from(self.bit()?);
            if rank < count {
                return values.get(shorter_codes + rank).copied();
            }
            rank -= count;
            shorter_codes += count;
        }
        None
    }
}
