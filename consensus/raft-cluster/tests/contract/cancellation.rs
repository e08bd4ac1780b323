//! Cancel safety of `Wire::open`.

use std::sync::Arc;

use cancel_anywhere::{Checker, cancel_anywhere};
use raft_cluster::net::{Bound, Local, Options, Stream};
use raft_cluster::{Answerer, NodeId, Request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;

/// Passes on the connections that other nodes open.
struct Acceptor(mpsc::Sender<Box<dyn Stream>>);

impl Local for Acceptor {
    fn serve(&self, _: NodeId, _: Request, _: Answerer) {}

    fn opened(&self, _: NodeId, stream: Box<dyn Stream>) {
        let _ = self.0.try_send(stream);
    }
}

#[test]
fn a_cancelled_open_closes_its_connection_and_affects_no_other() {
    Checker::new().real_clock().holds(async || {
        let (sender, mut opened) = mpsc::channel(2);
        let acceptor = Arc::new(Acceptor(sender));
        let [caller, peer] =
            [1, 2].map(|node| Bound::new(Options::new(7, node, node), "127.0.0.1:0").unwrap());
        let wire = caller.wire();
        wire.connect(2, peer.local_addr().to_string());
        let _running = [caller.serve(&acceptor), peer.serve(&acceptor)];

        cancel_anywhere(wire.open(2)).await.transpose().unwrap();
        let mut stream = wire.open(2).await.unwrap();
        stream.write_all(b"hello").await.unwrap();
        stream.shutdown().await.unwrap();

        // If the first connection reached the peer and is still open, reading from it hangs.
        let mut received = Vec::new();
        while received.is_empty() {
            let _may_be_reset = opened.recv().await.unwrap().read_to_end(&mut received).await;
        }
        assert_eq!(received, b"hello");
    });
}
