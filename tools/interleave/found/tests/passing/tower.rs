//! Two callers that share a service through tower's `Buffer`.
//!
//! `cargo interleave test` runs this test under many thread schedules, and has found none that
//! fails.

use std::thread;

use futures_executor::block_on;
use tower::buffer::Buffer;
use tower::{BoxError, ServiceExt, service_fn};

#[test]
fn each_caller_of_a_buffer_gets_its_own_response() {
    let double = service_fn(|number: u32| async move { Ok::<_, BoxError>(2 * number) });
    let (service, worker) = Buffer::pair(double, 1);
    let worker = thread::spawn(move || block_on(worker));
    let other_service = service.clone();
    let other_caller = thread::spawn(move || block_on(other_service.oneshot(1)).unwrap());

    assert_eq!(block_on(service.oneshot(2)).unwrap(), 4);
    assert_eq!(other_caller.join().unwrap(), 2);
    worker.join().unwrap();
}
