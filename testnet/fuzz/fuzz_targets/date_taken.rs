//! The date in a photo or video: a probe ends within its limits, and stays inside the file.
#![no_main]

use node_parsers::media::{DateProbe, PROBE_READS_MAX, ProbeStep, date_in_name};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    date_in_name(&String::from_utf8_lossy(input));
    // The input is also tried as the start of a huge file, so that any offset is in range.
    for size in [input.len() as u64, u64::MAX] {
        let mut probe = DateProbe::new(size);
        let mut reads = 0;
        while let ProbeStep::Read(range) = probe.step() {
            reads += 1;
            assert!(reads <= PROBE_READS_MAX && !range.is_empty() && range.end <= size);
            probe.supply(range.start, input.get(range.start as usize..).unwrap_or(input).to_vec());
        }
    }
});
