//! Regression seeds for the `faults` scenario.

/// Seeds that once failed, each with the problem that it exposed.
pub const SEEDS: &[(u64, &str)] = &[
    (
        266,
        "an upload began during the faults, was acknowledged after them, and then lost its gateway's disk",
    ),
    (1720, "a peer partitioned while joining rejected the new leader after reconnecting"),
];
