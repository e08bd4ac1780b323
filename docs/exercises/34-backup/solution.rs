//! Solves the exercise `backup`: uploads that overlap, and whose results are not lost.
//!
//! `back_up` spawns all uploads before it awaits any of their handles. It awaits every handle even
//! after an error, because returning would end the program and with it the other uploads.

pub async fn back_up(
    uploads: Vec<impl Future<Output = Result<(), String>> + Send + 'static>,
) -> Result<(), String> {
    let tasks: Vec<_> = uploads.into_iter().map(tokio::spawn).collect();
    let mut outcome = Ok(());
    for task in tasks {
        let result = task.await.unwrap_or_else(|panic| Err(panic.to_string()));
        outcome = outcome.and(result);
    }
    outcome
}
