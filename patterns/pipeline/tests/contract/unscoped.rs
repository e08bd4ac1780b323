//! `stage` and `map` with a scope that they ignore, so that one test fits them and the scoped ones.

use std::thread::Scope;

use super::variant::{self, Limits, Stage};

pub(super) fn stage<A: Send + 'static, B: Send + 'static, E: Send + 'static>(
    _: &Scope<'_, '_>,
    input: impl IntoIterator<Item = Result<A, E>, IntoIter: Send + 'static>,
    limits: Limits,
    work: impl Fn(A) -> Result<B, E> + Send + Sync + 'static,
) -> Stage<B, E> {
    variant::stage(input, limits, work)
}

pub(super) fn map<A: Send + 'static, B: Send + 'static>(
    _: &Scope<'_, '_>,
    input: impl IntoIterator<Item = A, IntoIter: Send + 'static> + 'static,
    limits: Limits,
    work: impl Fn(A) -> B + Send + Sync + 'static,
) -> Box<dyn Iterator<Item = B> + Send> {
    Box::new(variant::map(input, limits, work))
}
