//! Includes pages of the book, so that `cargo test -p book-tests` runs their Rust code as doctests.

#![cfg(doctest)]

#[doc = include_str!("../../../../README.md")]
pub mod front_page {}

#[doc = include_str!("../../../../docs/from-go.md")]
pub mod from_go {}

#[doc = include_str!("../../../../docs/async.md")]
pub mod asynchronous {}

#[doc = include_str!("../../../../docs/threads.md")]
pub mod threads {}

#[doc = include_str!("../../../../docs/arc-mutex.md")]
pub mod arc_mutex {}

#[doc = include_str!("../../../../docs/send-sync.md")]
pub mod send_sync {}

#[doc = include_str!("../../../../docs/atomics.md")]
pub mod atomics {}

#[doc = include_str!("../../../../docs/message-passing.md")]
pub mod message_passing {}

#[doc = include_str!("../../../../docs/condvar.md")]
pub mod condvar {}

#[doc = include_str!("../../../../docs/deadlock.md")]
pub mod deadlock {}

#[doc = include_str!("../../../../docs/async-basics.md")]
pub mod async_basics {}

#[doc = include_str!("../../../../docs/await.md")]
pub mod how_await_works {}

#[doc = include_str!("../../../../docs/faq.md")]
pub mod faq {}

#[doc = include_str!("../../../../docs/origin.md")]
pub mod origin {}
