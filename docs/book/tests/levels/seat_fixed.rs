use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

pub fn sell(seats: &AtomicU32) -> bool {
    let mut free = seats.load(SeqCst);
    note!("free = {free}");
    while free > 0 {
        // Stores only if `seats` still equals `free`.
        match seats.compare_exchange(free, free - 1, SeqCst, SeqCst) {
            Ok(_) => return true,
            Err(current) => free = current,
        }
        note!("the exchange fails, free = {free}");
    }
    false
}
