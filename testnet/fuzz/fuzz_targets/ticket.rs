//! Join tickets and friends' tickets: accepted input survives a round trip.
#![no_main]

use protocol_base::invite::Ticket;
use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_ticket(input);
    if let Ok(ticket) = Ticket::from_friend_text(&String::from_utf8_lossy(input)) {
        assert_eq!(Ticket::from_friend_text(&ticket.to_friend_text()), Ok(ticket));
    }
});
