//! Runs random programs on `super::variant`, and compares what happens with `super::Model`.
//!
//! `super::finish` waits for a method that is async in only one variant.

use interleave::sequential::{Caller, follows};

use super::variant::{Rate, RateLimiter};
use super::{Model, finish};
use crate::model::{Call, Output, SECOND, TOKEN};

#[test]
fn the_limiter_follows_its_model() {
    let models = [1, 2, 4].map(|burst| Model { burst, level: burst * TOKEN, ..Model::default() });
    let new =
        |model: &Model| RateLimiter::new(Rate::new(1, SECOND * TOKEN).with_burst(model.burst));
    follows(&models, new, make_calls);
}

#[allow(clippy::unit_arg, reason = "`pause` returns a future in the channel variant")]
fn make_calls(limiter: &RateLimiter, caller: Caller<Model>) {
    caller.serve(async |call| {
        let mut result = Ok(());
        match call {
            Call::Acquire(1) => limiter.acquire().await,
            Call::Acquire(count) => limiter.acquire_many(count).await,
            Call::AcquireBlocking => limiter.acquire_blocking(),
            Call::Cancel => {}
            Call::TryAcquire(1) => result = finish(limiter.try_acquire()),
            Call::TryAcquire(count) => result = finish(limiter.try_acquire_many(count)),
            Call::Available => return Output::Count(finish(limiter.available_tokens())),
            Call::Pause { seconds } => finish(limiter.pause(SECOND * seconds)),
        }
        result.err().map_or(Output::Done, |error| Output::RetryAfter(error.retry_after))
    });
}
