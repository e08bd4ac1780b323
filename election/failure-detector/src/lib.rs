#![doc = include_str!("../README.md")]

pub mod fixed;

pub use fixed::Detector;
