#![doc = include_str!("../README.md")]

mod budget;
mod checker;
mod io;
mod mark;
mod plan;
mod record;
mod run;
mod stack;
mod trace;
mod waker;

pub use checker::{Checker, Coverage, Failure, holds};
pub use io::ByteByByte;
pub use mark::{cancel_anywhere, stall_anywhere};
