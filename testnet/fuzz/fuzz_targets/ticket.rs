//! `invite::Ticket::from_text`: accepted input survives a round trip.
#![no_main]

use protocol_base::invite::{Ticket};

libfuzzer_sys::fuzz_target!(|input: &str| {
    if let Ok(ticket) = Ticket::from_text(input) {
        assert_eq!(Ticket::from_text(&ticket.to_text()), Ok(ticket));
    }
});
