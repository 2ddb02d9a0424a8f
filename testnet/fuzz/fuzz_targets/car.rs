//! `car::CarDecoder` and `car::CarInventory`: the result does not depend on how the input is split.
#![no_main]

use protocol_base::car::{self, CarDecoder, CarError, CarInventory, CarItem, CarSummary};
use protocol_base::{Cid, Codec};

fn read(file: &[u8], chunk_bytes: usize) -> Result<CarSummary, CarError> {
    let (mut decoder, mut inventory) = (CarDecoder::default(), CarInventory::new(Vec::new()));
    for chunk in file.chunks(chunk_bytes) {
        decoder.push(chunk);
        while let Some(item) = decoder.next_item()? {
            match item {
                CarItem::Header(roots) => inventory = CarInventory::new(roots),
                CarItem::Block(cid, block) => _ = inventory.add(cid, &block)?,
            }
        }
    }
    decoder.finish()?;
    inventory.finish()
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // The input is tried as an archive, as its sections, and as a block that has the right hash.
    let root = Cid::of(Codec::DagPb, input).into();
    let (header, prefix) = (car::header(&[root]), car::block_prefix(root, input.len()));
    for file in [input, &[&header[..], input].concat(), &[&header[..], &prefix, input].concat()] {
        assert_eq!(read(file, 3), read(file, usize::MAX));
    }
});
