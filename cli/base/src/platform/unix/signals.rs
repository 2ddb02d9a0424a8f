//! Receives signals. Once its handler is installed, a signal no longer ends this process.

use std::io;

use protocol_base::{Fault, Kind};
use rustix::process::Signal as SystemSignal;
use tokio::signal::unix::{self, SignalKind};

/// A signal that `shoal lock` forwards to its command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Hangup,
    Interrupt,
    Quit,
    User1,
    User2,
    Terminate,
}

impl Signal {
    pub(super) fn to_system(self) -> SystemSignal {
        match self {
            Self::Hangup => SystemSignal::HUP,
            Self::Interrupt => SystemSignal::INT,
            Self::Quit => SystemSignal::QUIT,
            Self::User1 => SystemSignal::USR1,
            Self::User2 => SystemSignal::USR2,
            Self::Terminate => SystemSignal::TERM,
        }
    }

    pub fn number(self) -> i32 {
        self.to_system().as_raw()
    }

    /// Returns whether a key press makes the terminal send it to the whole foreground group.
    pub(super) fn is_sent_by_terminal(self) -> bool {
        matches!(self, Self::Interrupt | Self::Quit)
    }
}

/// The installed signal handlers.
#[derive(Debug)]
pub struct Signals {
    hangup: unix::Signal,
    interrupt: unix::Signal,
    quit: unix::Signal,
    user1: unix::Signal,
    user2: unix::Signal,
    terminate: unix::Signal,
}

impl Signals {
    /// Installs the handlers.
    pub fn listen() -> Result<Self, Fault> {
        let listen = |kind| {
            unix::signal(kind).map_err(|error| {
                Fault::new(Kind::Internal, format!("cannot install signal handlers: {error}"))
            })
        };
        Ok(Self {
            hangup: listen(SignalKind::hangup())?,
            interrupt: listen(SignalKind::interrupt())?,
            quit: listen(SignalKind::quit())?,
            user1: listen(SignalKind::user_defined1())?,
            user2: listen(SignalKind::user_defined2())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Waits for the next signal. Cancel-safe.
    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            biased; // terminating signals first
            _ = self.terminate.recv() => Signal::Terminate,
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.quit.recv() => Signal::Quit,
            _ = self.hangup.recv() => Signal::Hangup,
            _ = self.user1.recv() => Signal::User1,
            _ = self.user2.recv() => Signal::User2,
        }
    }
}

/// Installs the SIGTERM handler at once, and returns a future that waits for the signal.
pub fn termination() -> io::Result<impl Future<Output = ()> + use<>> {
    let mut signal = unix::signal(SignalKind::terminate())?;
    Ok(async move {
        signal.recv().await;
    })
}
