//! A backup tool uploads its files concurrently, and exits when `back_up` returns. It always
//! reports success, but files are missing on the server.
//!
//! Fix `back_up`. It must return when all uploads have ended, with an error if any of them has
//! failed or panicked. All uploads must still run at the same time. The future must be `Send`, and
//! must wait without polling in a loop or blocking its thread.

pub async fn back_up(
    uploads: Vec<impl Future<Output = Result<(), String>> + Send + 'static>,
) -> Result<(), String> {
    for upload in uploads {
        // `spawn` starts a task, which runs concurrently with this one.
        tokio::spawn(upload);
    }
    Ok(())
}
