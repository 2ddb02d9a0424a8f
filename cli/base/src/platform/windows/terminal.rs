//! Accesses the standard streams and the terminal.

use std::fs::File;
use std::io::{self, Write};
use std::os::windows::io::AsHandle;

use winapi_util::{HandleRef, console};

const ENABLE_ECHO_INPUT: u32 = 0x4;

pub fn stdin_file() -> io::Result<File> {
    io::stdin().as_handle().try_clone_to_owned().map(File::from)
}

pub fn stdout_file() -> io::Result<File> {
    io::stdout().as_handle().try_clone_to_owned().map(File::from)
}

pub fn terminal_columns() -> u16 {
    let screen = console::screen_buffer_info(HandleRef::stdout());
    screen.map_or(0, |screen| screen.size().0.unsigned_abs())
}

/// Holds the console mode to restore.
#[derive(Debug)]
pub struct HiddenInput(u32);

impl HiddenInput {
    pub fn start() -> io::Result<Self> {
        let original = console::mode(HandleRef::stdin())?;
        console::set_mode(HandleRef::stdin(), original & !ENABLE_ECHO_INPUT)?;
        Ok(Self(original))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // Fails only if the console is gone.
        console::set_mode(HandleRef::stdin(), self.0).unwrap_or(());
        // The console did not echo the line break either.
        io::stderr().write_all(b"\n").unwrap_or(());
    }
}
