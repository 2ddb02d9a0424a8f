//! Draws a QR code with text, two rows of modules to a line.

use std::io::{self, IsTerminal};

use qrcodegen::{QrCode, QrCodeEcc};

/// Width of the light border that scanners need, in modules.
const QUIET_ZONE: i32 = 4;

/// Uses the part of the 256-colour palette that themes leave alone.
const WHITE_ON_BLACK: &str = "\x1b[38;5;231;48;5;16m";
const RESET: &str = "\x1b[0m";

pub(super) fn draw(text: &str) -> anyhow::Result<String> {
    let code = QrCode::encode_text(text, QrCodeEcc::Low)?;
    let (colours, reset) =
        if io::stdout().is_terminal() { (WHITE_ON_BLACK, RESET) } else { ("", "") };
    let range = -QUIET_ZONE..code.size() + QUIET_ZONE;
    let line = |y: i32| {
        // The characters draw the light modules.
        let cell = |x: i32| match (code.get_module(x, y), code.get_module(x, y + 1)) {
            (false, false) => '█',
            (false, true) => '▀',
            (true, false) => '▄',
            (true, true) => ' ',
        };
        format!("   {colours}{}{reset}\n", range.clone().map(cell).collect::<String>())
    };
    Ok(range.clone().step_by(2).map(line).collect())
}
