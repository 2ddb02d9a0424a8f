"""Names the items of dependencies. Rustdoc records where they are defined, which is often a private module."""

PRELUDE = {
    "AsRef", "Box", "Clone", "Copy", "Default", "DoubleEndedIterator", "Eq", "ExactSizeIterator", "Fn", "FnMut",
    "FnOnce", "From", "Future", "Into", "IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send",
    "Sized", "String", "Sync", "TryFrom", "Unpin", "Vec",
}

# The public module for each defining module. A missing entry shows as a compile error in the generated code.
PUBLIC_MODULES = {
    "bytes::bytes": "bytes",
    "clap_builder::derive": "clap",
    "core::sync::atomic": "std::sync::atomic",
    "futures_core::future": "futures::future",
    "futures_core::stream": "futures::stream",
    "reqwest::async_impl::request": "reqwest",
    "serde_core::de": "serde::de",
    "serde_core::ser": "serde",
    "tokio::net::tcp::listener": "tokio::net",
    "tokio::runtime::handle": "tokio::runtime",
    "tokio::sync::mpsc::bounded": "tokio::sync::mpsc",
    "tokio_util::sync::cancellation_token": "tokio_util::sync",
    "tokio_util::sync::cancellation_token::guard": "tokio_util::sync",
}


def public_path(definition: str) -> str:
    module, _, name = definition.rpartition("::")
    if module in PUBLIC_MODULES:
        return f"{PUBLIC_MODULES[module]}::{name}"
    crate, *modules = module.split("::")
    if crate not in ("core", "alloc", "std"):
        return definition
    if name in PRELUDE or definition == "core::result::Result":
        return name
    return f"std::{modules[0]}::{name}"
