//! Bit-level encoding of numbers and sorted sets.
//!
//! A set is written as its middle element, then each half within the range that remains. Clustered
//! values are cheap, and a run that fills its range is free. Any input decodes to a valid set
//! within its bounds, or fails.
//!
//! Sources: Elias (1975) for the gamma code; Moffat and Stuiver, "Binary interpolative coding for
//! effective index compression", 2000.

/// Writes a bit stream, least significant bit first.
#[derive(Debug, Default)]
pub(super) struct BitWriter {
    bytes: Vec<u8>,
    /// Number of bits written.
    bits: usize,
}

impl BitWriter {
    /// Writes the lowest `count` bits of a value.
    pub(super) fn put(&mut self, value: u64, count: u32) {
        for at in 0..count {
            if self.bits.is_multiple_of(8) {
                self.bytes.push(0);
            }
            if let Some(last) = self.bytes.last_mut() {
                *last |= u8::from(value >> at & 1 == 1) << (self.bits % 8);
            }
            self.bits += 1;
        }
    }

    /// Writes a value below `range` in truncated binary encoding.
    pub(super) fn put_below(&mut self, value: u64, range: u64) {
        let (bits, short) = widths(range);
        if bits == 0 {
            return;
        }
        if value < short {
            self.put(value, bits - 1);
        } else {
            self.put((value + short) >> 1, bits - 1);
            self.put((value + short) & 1, 1);
        }
    }

    /// Writes a number in the Elias gamma code, which favours small values.
    pub(super) fn put_number(&mut self, value: u64) {
        let above = value + 1;
        let bits = above.ilog2();
        self.put(0, bits);
        self.put(1, 1);
        self.put(above, bits);
    }

    /// Writes a sorted set within `from..to`. The reader must know its size.
    pub(super) fn put_set(&mut self, set: &[u32], from: u32, to: u32) {
        let middle = set.len() / 2;
        let Some(value) = set.get(middle).filter(|_| set.len() < (to - from) as usize) else {
            return;
        };
        let range = u64::from(to - from) - set.len() as u64 + 1;
        self.put_below(u64::from(value - from) - middle as u64, range);
        self.put_set(&set[..middle], from, *value);
        self.put_set(&set[middle + 1..], value + 1, to);
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// Returns the bit width for values below `range`, and how many of them need one bit less.
fn widths(range: u64) -> (u32, u64) {
    let bits = range.checked_sub(1).filter(|last| *last > 0).map_or(0, |last| last.ilog2() + 1);
    (bits, (1 << bits) - range)
}

/// Reads a bit stream. Reading past the end returns `None`.
#[derive(Clone, Debug)]
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    /// The current bit offset.
    pub(super) at: usize,
}

impl<'a> BitReader<'a> {
    pub(super) const fn new(bytes: &'a [u8], at: usize) -> Self {
        Self { bytes, at }
    }

    /// Reads `count` bits, 56 at most.
    pub(super) fn take(&mut self, count: u32) -> Option<u64> {
        let end = self.at + count as usize;
        if end > self.bytes.len() * 8 {
            return None;
        }
        let rest = self.bytes.get(self.at / 8..)?;
        let word = match rest.first_chunk::<8>() {
            Some(word) => *word,
            None => {
                let mut word = [0; 8];
                word.iter_mut().zip(rest).for_each(|(to, from)| *to = *from);
                word
            }
        };
        let value = u64::from_le_bytes(word) >> (self.at % 8) & ((1 << count) - 1);
        self.at = end;
        Some(value)
    }

    /// Reads what [`BitWriter::put_below`] wrote.
    pub(super) fn take_below(&mut self, range: u64) -> Option<u64> {
        let (bits, short) = widths(range);
        if bits == 0 {
            return Some(0);
        }
        let value = self.take(bits - 1)?;
        if value < short { Some(value) } else { Some((value << 1 | self.take(1)?) - short) }
    }

    /// Reads what [`BitWriter::put_number`] wrote, up to 32 bits.
    pub(super) fn take_number(&mut self) -> Option<u64> {
        let mut bits = 0;
        while self.take(1)? == 0 {
            bits += 1;
            if bits > 32 {
                return None;
            }
        }
        Some((1 << bits | self.take(bits)?) - 1)
    }

    /// Reads a set of `count` numbers within `from..to`. Calls `found` with its elements in order,
    /// as half-open ranges. Cost: O(bits).
    pub(super) fn take_set(
        &mut self,
        count: u32,
        from: u32,
        to: u32,
        found: &mut impl FnMut(u32, u32),
    ) -> Option<()> {
        if count == 0 {
            return Some(());
        }
        let room = to.checked_sub(from)?;
        if count >= room {
            found(from, to);
            return (count == room).then_some(());
        }
        let middle = count / 2;
        let offset = self.take_below(u64::from(room - count) + 1)?;
        let value = from + middle + u32::try_from(offset).ok()?;
        self.take_set(middle, from, value, found)?;
        found(value, value + 1);
        self.take_set(count - middle - 1, value + 1, to, found)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::{BitReader, BitWriter};

    fn read_set(bytes: &[u8], count: u32, to: u32) -> Option<Vec<u32>> {
        let mut all = Vec::new();
        let mut reader = BitReader::new(bytes, 0);
        reader.take_set(count, 0, to, &mut |from, to| all.extend(from..to))?;
        Some(all)
    }

    #[test]
    fn run_costs_less_than_a_bit_per_element() {
        let mut writer = BitWriter::default();
        writer.put_set(&(100..612).collect::<Vec<u32>>(), 0, 1 << 20);
        assert!(writer.bits <= 256, "{}", writer.bits);
        let mut writer = BitWriter::default();
        writer.put_set(&(0..1_000).collect::<Vec<u32>>(), 0, 1_000);
        assert_eq!(writer.bits, 0, "a full range is free");
    }

    proptest! {
        #[test]
        fn values_round_trip(
            set in prop::collection::btree_set(0_u32..5_000, 0..200),
            numbers in prop::collection::vec(0_u64..u64::from(u32::MAX), 0..20),
            below in prop::collection::vec((1_u64..1 << 40, any::<u64>()), 0..20),
        ) {
            let mut writer = BitWriter::default();
            let set: Vec<u32> = set.into_iter().collect();
            writer.put_set(&set, 0, 5_000);
            numbers.iter().for_each(|number| writer.put_number(*number));
            below.iter().for_each(|(range, value)| writer.put_below(value % range, *range));
            let bytes = writer.into_bytes();
            let mut reader = BitReader::new(&bytes, 0);
            let mut all = Vec::new();
            let count = u32::try_from(set.len()).unwrap();
            reader.take_set(count, 0, 5_000, &mut |from, to| all.extend(from..to)).unwrap();
            prop_assert_eq!(all, set);
            for number in numbers {
                prop_assert_eq!(reader.take_number(), Some(number));
            }
            for (range, value) in below {
                prop_assert_eq!(reader.take_below(range), Some(value % range));
            }
            prop_assert!(bytes.len() * 8 - reader.at < 8);
        }

        #[test]
        fn arbitrary_bits_decode_to_a_valid_set_or_fail(
            bytes in prop::collection::vec(any::<u8>(), 0..100), count in 0_u32..300, to in 0_u32..400,
        ) {
            if let Some(all) = read_set(&bytes, count, to) {
                let set: BTreeSet<u32> = all.iter().copied().collect();
                prop_assert_eq!(set.len(), count as usize);
                prop_assert!(all.is_sorted() && all.iter().all(|number| *number < to));
            }
        }
    }
}
