//! Join tickets, friends' tickets, replies and host names: accepted input survives a round trip.
#![no_main]

use protocol_base::address::parse_host;
use protocol_base::invite::Ticket;
use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_ticket(input);
    if let Ok(ticket) = Ticket::from_friend_text(&String::from_utf8_lossy(input)) {
        assert_eq!(Ticket::from_friend_text(&ticket.to_friend_text()), Ok(ticket));
    }
    let text = String::from_utf8_lossy(input);
    if let Ok(Some(reply)) = Ticket::from_reply_text(&text) {
        assert_eq!(Ticket::from_reply_text(&reply.to_reply_text()), Ok(Some(reply)));
    }
    if let Ok(address) = parse_host(&text) {
        assert_eq!(address.split('/').nth(2).map(parse_host), Some(Ok(address.clone())));
    }
});
