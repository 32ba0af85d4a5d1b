//! A key-value server on openraft.

mod disk;
mod log;
mod network;
mod service;
mod state;

use std::collections::BTreeSet;
use std::error::Error;
use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;

use openraft::{Config, EmptyNode, Raft, SnapshotPolicy};
use tokio::net::TcpListener;

use network::{Connection, Peers};
use service::Service;

openraft::declare_raft_types!(
    pub Types: D = state::Change, R = serde_json::Value, Node = EmptyNode
);

type Entry = openraft::Entry<Types>;
type LogId = openraft::LogId<u64>;
type Membership = openraft::StoredMembership<u64, EmptyNode>;
type Stored<T> = Result<T, openraft::StorageError<u64>>;
type Vote = openraft::Vote<u64>;

const USAGE: &str = "Usage: kvserver NAME FOLDER NAME=HOST:PORT,NAME=HOST:PORT,...";

fn config() -> Config {
    Config {
        heartbeat_interval: 50,
        // A follower also waits for the leader's lease of 300 ms, so 450 to 600 ms in total.
        election_timeout_min: 150,
        election_timeout_max: 300,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(64),
        max_in_snapshot_log_to_keep: 8,
        purge_batch_size: 1,
        snapshot_max_chunk_size: 2048,
        install_snapshot_timeout: 1000,
        ..Config::default()
    }
}

/// Logs changes of the role and the members, and ends the process if Raft stops.
async fn report(raft: Raft<Types>) {
    let mut metrics = raft.metrics();
    let mut previous = String::new();
    loop {
        let now = metrics.borrow_and_update().clone();
        if let Err(error) = now.running_state {
            disk::exit(error);
        }
        let voters = now.membership_config.membership().get_joint_config();
        let line = format!("{:?}, vote {}, voters {voters:?}", now.state, now.vote);
        if line != previous {
            eprintln!("{line}");
            previous = line;
        }
        if metrics.changed().await.is_err() {
            disk::exit("Raft has stopped");
        }
    }
}

async fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, folder, nodes] = arguments.as_slice() else {
        return Err(USAGE.into());
    };
    openraft::defect::chosen()?;
    let peers = Peers::parse(nodes).ok_or(USAGE)?;
    let own = peers.named(name).ok_or(USAGE)?.clone();
    let machine = state::Machine::open(Path::new(folder));
    let log = log::Log::open(Path::new(folder), machine.covered.subscribe());
    let config = Arc::new(config().validate()?);
    let raft = Raft::new(own.id, config, peers.clone(), log, machine.clone()).await?;
    tokio::spawn(report(raft.clone()));
    if !raft.is_initialized().await? {
        // Every node may do this, because all write the same first entry.
        let ids: BTreeSet<u64> = peers.0.iter().map(|peer| peer.id).collect();
        raft.initialize(ids).await?;
    }
    let service: &Service = Box::leak(Box::new(Service {
        id: own.id,
        raft,
        machine,
        peers,
        changing_members: Default::default(),
        silence: Default::default(),
    }));
    tokio::spawn(service.leave_joint_configurations());
    let listener = TcpListener::bind(&own.address).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        if let Ok(connection) = Connection::new(stream) {
            tokio::spawn(service.serve(connection));
        }
    }
}

#[tokio::main(worker_threads = 2)]
async fn main() {
    if let Err(error) = run().await {
        disk::exit(error);
    }
}
