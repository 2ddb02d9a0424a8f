//! Selects between quick runs and the full-size runs that `SHOAL_FULL=1` enables.

const VARIABLE: &str = "SHOAL_FULL";

pub(super) fn is_full() -> bool {
    std::env::var_os(VARIABLE).is_some_and(|value| value == "1")
}

pub(super) fn scaled<T>(quick: T, full: T) -> T {
    if is_full() { full } else { quick }
}
