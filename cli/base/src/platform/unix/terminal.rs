//! Accesses the standard streams and the terminal.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};

/// Returns an unbuffered duplicate of standard input.
pub fn stdin_file() -> io::Result<File> {
    io::stdin().as_fd().try_clone_to_owned().map(File::from)
}

/// Returns an unbuffered duplicate of standard output.
pub fn stdout_file() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

/// Returns the width of the terminal on standard output or standard error, or 0 if it is unknown.
pub fn terminal_columns() -> u16 {
    tcgetwinsize(io::stdout()).or_else(|_| tcgetwinsize(io::stderr())).map_or(0, |size| size.ws_col)
}

/// Turns terminal echo off until dropped, which includes cancellation by Ctrl-C.
#[derive(Debug)]
pub struct HiddenInput(Termios);

impl HiddenInput {
    pub fn start() -> io::Result<Self> {
        let original = tcgetattr(io::stdin())?;
        let mut hidden = original.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
        Ok(Self(original))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // Fails only if the terminal is gone.
        tcsetattr(io::stdin(), OptionalActions::Now, &self.0).unwrap_or(());
    }
}
