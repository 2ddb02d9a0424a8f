//! `shoal top`: a live view of cluster health and peer load.
//!
//! It polls the status route, which gives it the client's usual failover.
#![expect(clippy::disallowed_methods, reason = "the client is not simulated")]

mod view;

use std::io::{self, IsTerminal};
use std::pin::pin;
use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::{output, platform};
use cli_client::endpoint::Endpoints;
use cli_client::status;
use protocol_base::{Fault, Kind};
use ratatui::crossterm::event;
use tokio::time::sleep;
use view::View;

use crate::args::Top;

/// How often to check for key presses and resizes.
const INPUT_INTERVAL: Duration = Duration::from_millis(40);

pub(crate) async fn run(endpoints: &Endpoints, args: &Top, json: bool) -> Result<(), Failure> {
    if !json && args.count.is_none() && output::is_terminal() && io::stdin().is_terminal() {
        // A wrong endpoint or token is reported before the screen is taken over.
        let mut view = View::default();
        view.update(Ok(status::fetch(endpoints).await?));
        return interact(endpoints, args.interval, view).await.map_err(|error| {
            Fault::new(Kind::Internal, format!("cannot use the terminal: {error}; try --count 1"))
                .into()
        });
    }
    for index in 0..args.count.unwrap_or(1) {
        if index > 0 {
            sleep(args.interval).await;
        }
        let status = status::fetch(endpoints).await?.status;
        if json {
            output::json_line(&status)?;
        } else {
            let gap = if index > 0 { "\n" } else { "" };
            output::line(&format!("{gap}{}", output::plain(&status.health.summary)))?;
            output::narrowing_table(
                &view::HEADINGS,
                &view::rows(&status),
                &view::OPTIONAL_COLUMNS,
            )?;
        }
    }
    Ok(())
}

/// Restores the terminal when dropped, which includes cancellation by a signal.
struct RestoreTerminal;

impl Drop for RestoreTerminal {
    fn drop(&mut self) {
        ratatui::restore();
    }
}

async fn interact(endpoints: &Endpoints, interval: Duration, mut view: View) -> io::Result<()> {
    let mut terminate = pin!(platform::termination()?);
    let _restore = RestoreTerminal;
    let mut terminal = ratatui::try_init()?;
    let poll = || async {
        sleep(interval).await;
        status::fetch(endpoints).await
    };
    let mut pending = Box::pin(poll());
    loop {
        terminal.draw(|frame| view.draw(frame))?;
        tokio::select! {
            snapshot = &mut pending => {
                view.update(snapshot);
                pending.set(poll());
            }
            event = next_event() => {
                if event?.as_key_press_event().is_some_and(|key| view.press(key).is_break()) {
                    return Ok(());
                }
            }
            () = &mut terminate => return Ok(()),
        }
    }
}

/// Waits for terminal input. Cancel-safe.
async fn next_event() -> io::Result<event::Event> {
    while !event::poll(Duration::ZERO)? {
        sleep(INPUT_INTERVAL).await;
    }
    event::read()
}
