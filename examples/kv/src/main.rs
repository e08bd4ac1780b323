//! A replicated key-value store with etcd's v3 API.
//!
//! A request arrives at `server`, passes `admission`, and is handled in `api`. A write goes through
//! `node` into the Raft log, from which every node applies it to its own `store`.

mod admin;
mod admission;
mod allowance;
mod api;
mod auth;
mod backup;
mod error;
mod gateway;
mod lease;
mod local_cluster;
mod node;
mod options;
mod proto;
mod server;
mod start;
mod store;
mod watch;

use std::path::PathBuf;
use std::process::exit;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser, Subcommand};

/// A replicated key-value store with etcd's v3 API.
///
/// Without a command, it starts three nodes on this machine. Use it with etcdctl or with any etcd
/// client library. Each node also serves /metrics, /health and /version over HTTP.
#[derive(Parser)]
#[command(name = "kv", version, args_conflicts_with_subcommands = true)]
struct Args {
    /// Keep the data of the three nodes in this folder, instead of a temporary one
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Run one node of a cluster
    Node(Box<options::Options>),
    /// Write a backup from the folder of a stopped node, for `kv node --restore`
    ///
    /// Use it when most nodes are lost for good. The backup has the node's whole log, so it may
    /// include writes that were never acknowledged, and it lacks those that the node never received.
    /// If several folders are left, restore the backup with the highest term, and among those the
    /// one with the highest index.
    Export {
        /// The folder of the stopped node, which is only read
        #[arg(long, value_name = "DIR")]
        data: PathBuf,
        /// The backup to write, which must not exist yet
        file: PathBuf,
    },
}

#[tokio::main]
async fn main() {
    let args = Args::parse();
    let result = match args.command {
        None => local_cluster::run(args.data).await,
        Some(Command::Node(options)) => {
            if let Err(problem) = options.check() {
                Args::command().error(ErrorKind::ValueValidation, problem).exit();
            }
            start::run(*options).await
        }
        Some(Command::Export { data, file }) => backup::export(&data, &file),
    };
    if let Err(error) = &result {
        eprintln!("kv: {error:#}");
    }
    // Returning would wait for the thread that blocks on stdin.
    exit(i32::from(result.is_err()));
}
