//! Compiled instead of the crate `num_cpus`, so that it agrees with the checker's `std`.

pub use self::get as get_physical;

pub fn get() -> usize {
    std::thread::available_parallelism().unwrap().get()
}
