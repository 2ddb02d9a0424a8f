//! Receives signals. Once its handler is installed, a signal no longer ends this process.

use std::io;

use protocol_base::{Fault, Kind};
use tokio::signal::windows::{self, CtrlBreak, CtrlC, CtrlClose};

/// A console event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Interrupt,
    Break,
    Close,
}

impl Signal {
    /// Returns the number of the corresponding Unix signal: SIGINT, SIGQUIT or SIGTERM.
    pub fn number(self) -> i32 {
        match self {
            Self::Interrupt => 2,
            Self::Break => 3,
            Self::Close => 15,
        }
    }
}

#[derive(Debug)]
pub struct Signals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    close: CtrlClose,
}

impl Signals {
    pub fn listen() -> Result<Self, Fault> {
        let failed = |error: io::Error| {
            Fault::new(Kind::Internal, format!("cannot install signal handlers: {error}"))
        };
        Ok(Self {
            ctrl_c: windows::ctrl_c().map_err(failed)?,
            ctrl_break: windows::ctrl_break().map_err(failed)?,
            close: windows::ctrl_close().map_err(failed)?,
        })
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            biased; // closing leaves only a few seconds
            _ = self.close.recv() => Signal::Close,
            _ = self.ctrl_c.recv() => Signal::Interrupt,
            _ = self.ctrl_break.recv() => Signal::Break,
        }
    }
}

/// The future waits until the console closes or the system shuts down.
pub fn termination() -> io::Result<impl Future<Output = ()> + use<>> {
    let mut close = windows::ctrl_close()?;
    let mut shutdown = windows::ctrl_shutdown()?;
    Ok(async move {
        tokio::select! {
            _ = close.recv() => {}
            _ = shutdown.recv() => {}
        }
    })
}
