//! What the example programs share: a web server for pages that update themselves, a token check,
//! and the code around `main`.
//!
//! A live page is ordinary HTML whose parts have ids. The server sends changed parts as
//! server-sent events, and `page/live.js` hands them to the page's own script.

mod board;
mod guard;
mod page;
mod program;
mod server;

pub use board::Board;
pub use guard::{guard, header};
pub use page::{document, files, metrics, time, uncached};
pub use program::{GRACE_PERIOD, exit_with, init_log, listen, read_config, token_or_generate};
pub use server::{Connection, Server};
