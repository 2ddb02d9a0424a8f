//! Tests that the lock checker detects each kind of violation.

use std::time::Duration;

use super::checker::{Attempt, End, Grant, check};

fn at(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// An attempt that is queued 10 ms after `asked`. All times are in milliseconds.
fn attempt(asked: u64, granted: u64, fence: u64, released: u64) -> Attempt {
    let end = End::Released { released: at(released) };
    let grant = Some(Grant { at: at(granted), fence, end });
    Attempt { lock: 0, asked: at(asked), queued: at(asked + 10), is_dead: false, grant }
}

/// An attempt whose holder dies after a 500 ms renewal, sent at `renewed` and answered 10 ms later.
fn dead(asked: u64, granted: u64, fence: u64, renewed: u64) -> Attempt {
    let end = End::Died { renewed_from: at(renewed), renewed: at(renewed + 10), ttl: at(500) };
    let grant = Some(Grant { at: at(granted), fence, end });
    Attempt { lock: 0, asked: at(asked), queued: at(asked + 10), is_dead: true, grant }
}

fn fault(attempts: &[Attempt]) -> String {
    check(attempts).unwrap_err().to_string()
}

#[test]
fn accepts_grants_in_fifo_order() {
    let attempts = [
        attempt(0, 10, 3, 100),
        attempt(20, 105, 7, 200),
        dead(40, 300, 9, 310),
        attempt(45, 900, 12, 950),
    ];
    let stats = check(&attempts).unwrap();
    assert_eq!((stats.grants, stats.dead_holders, stats.takeovers), (4, 1, 1));
    assert_eq!(stats.worst_takeover, at(900 - 820));
    assert_eq!(stats.ordered, 2, "the last two asked at the same time");
}

#[test]
fn detects_concurrent_holders() {
    assert!(
        fault(&[attempt(0, 10, 3, 100), attempt(20, 99, 7, 200)]).contains("before 3 was over")
    );
    // A grant during a dead holder's lease.
    let within = [dead(0, 10, 3, 20), attempt(15, 519, 7, 600)];
    assert!(fault(&within).contains("before 3 was over"));
    // Different locks are independent.
    let other = Attempt { lock: 1, ..attempt(20, 99, 7, 200) };
    assert!(check(&[attempt(0, 10, 3, 100), other]).is_ok());
}

#[test]
fn detects_reordered_waiters() {
    let attempts = [attempt(0, 10, 3, 100), attempt(40, 110, 7, 200), attempt(20, 210, 8, 300)];
    assert!(fault(&attempts).contains("had its place before"));
    // Concurrent requests may be served in either order.
    let close = [attempt(0, 10, 3, 100), attempt(25, 110, 7, 200), attempt(20, 210, 8, 300)];
    assert!(check(&close).is_ok());
}

#[test]
fn detects_non_increasing_tokens() {
    assert!(fault(&[attempt(0, 10, 3, 100), attempt(20, 110, 3, 200)]).contains("given twice"));
    assert!(check(&[attempt(0, 10, 9, 11), attempt(20, 110, 3, 200)]).is_err());
    // Tokens increase across all locks.
    let other = Attempt { lock: 1, ..attempt(20, 30, 3, 40) };
    assert!(fault(&[attempt(0, 10, 9, 11), other]).contains("before 3 was asked for"));
}

#[test]
fn detects_late_takeover() {
    let attempts = |late: u64| [dead(0, 10, 3, 20), attempt(15, 530 + late, 7, 90_000)];
    assert!(check(&attempts(40_000)).is_ok());
    assert!(fault(&attempts(40_001)).contains("late"));
    // No client was waiting.
    assert!(check(&[dead(0, 10, 3, 20), attempt(5000, 5010, 7, 9000)]).is_ok());
    // A waiter was never served.
    let never = Attempt { grant: None, ..attempt(15, 0, 0, 0) };
    assert!(fault(&[attempt(0, 10, 3, 100), never]).contains("never served"));
}
