//! Reads a secret or a certificate from a small local file.

use std::io::Read as _;
use std::path::Path;

use cli_base::failure::io_fault;
use protocol_base::{Fault, Kind};

/// More than a peer accepts, so that it reports the limit.
pub(crate) const FILE_BYTES_MAX: u64 = 1 << 20;

pub(crate) fn read_text(file: &Path) -> Result<String, Fault> {
    let mut text = String::new();
    std::fs::File::open(file)
        .and_then(|opened| opened.take(FILE_BYTES_MAX).read_to_string(&mut text))
        .map_err(|error| io_fault("cannot read", file, &error))?;
    Ok(text)
}

pub(crate) fn read_ca(file: &Path) -> Result<String, Fault> {
    let pem = read_text(file)?;
    // A key must not leave this machine, and an empty text would remove the certificate.
    if pem.contains("PRIVATE KEY") || !pem.contains("BEGIN CERTIFICATE") {
        let detail = format!("{} must hold PEM certificates and no private key", file.display());
        return Err(Fault::new(Kind::Invalid, detail));
    }
    Ok(pem)
}
