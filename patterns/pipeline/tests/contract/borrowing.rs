//! The guarantee that only the scoped functions have.

use super::variant::{Limits, scoped_map, scoped_stage};

#[test]
fn the_input_the_work_the_results_and_the_errors_may_borrow() {
    crate::with_timeout(|_| {
        let text = String::from("-a -b c -d");
        let prefix = String::from("-");
        let limits = Limits::with_workers(2);
        std::thread::scope(|scope| {
            let words = scoped_map(scope, text.split_inclusive(' '), limits, str::trim).map(Ok);
            let flags =
                scoped_stage(scope, words, limits, |word| word.strip_prefix(&prefix).ok_or(word));
            assert_eq!(flags.collect::<Vec<_>>(), [Ok("a"), Ok("b"), Err("c")]);
        });
    });
}
