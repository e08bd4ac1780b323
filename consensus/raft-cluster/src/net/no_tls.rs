//! A placeholder for [`Tls`] in builds without the `tls` feature.
//!
//! The enum has no variants, so an `Option<Tls>` is always `None`, and the code that uses it
//! compiles without `cfg` attributes.

use std::future::Ready;
use std::io;

use tokio::net::TcpStream;

use super::stream::Stream;
use crate::types::NodeId;

/// A node's certificate. Creating one needs the crate's `tls` feature.
#[derive(Debug, Clone)]
pub enum Tls {}

impl Tls {
    pub(crate) fn is_for(&self, _: NodeId) -> bool {
        match *self {}
    }

    pub(super) fn connect(&self, _: NodeId, _: TcpStream) -> Ready<io::Result<Box<dyn Stream>>> {
        match *self {}
    }

    pub(super) fn accept(&self, _: TcpStream) -> Ready<Result<Box<dyn Stream>, TcpStream>> {
        match *self {}
    }
}
