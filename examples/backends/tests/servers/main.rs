//! Runs examples against real servers, which the scripts in `.ci` install.

mod consul;
mod etcd;
mod opensearch;
