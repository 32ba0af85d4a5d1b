//! Requests and answers are lines of JSON over TCP, for clients and for peers.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, RaftNetwork, RaftNetworkFactory};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::service::Operation;
use crate::Types;

const RECONNECT: Duration = Duration::from_millis(200);
const IDLE_CONNECTIONS: usize = 16;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Entries(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Chunk(InstallSnapshotRequest<Types>),
    Client(Operation),
    /// A node does not forward this operation again.
    Forwarded(Operation),
}

pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.0.write_all(&line).await
    }

    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(serde_json::from_str(&line)?)
    }
}

#[derive(Clone)]
pub struct Peer {
    pub id: u64,
    pub name: String,
    pub address: String,
    idle: Arc<Mutex<Vec<Connection>>>,
}

type Sent<T, E = openraft::error::Infallible> =
    Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;

impl Peer {
    /// Sends a request at most once. A cancelled call closes its connection.
    pub async fn call<T: DeserializeOwned>(&self, request: &Request) -> io::Result<T> {
        let idle = self.idle.lock().unwrap().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::new(TcpStream::connect(&self.address).await?)?,
        };
        let answer = match connection.send(request).await {
            Ok(()) => connection.receive().await,
            Err(error) => Err(error),
        };
        let mut idle = self.idle.lock().unwrap();
        if answer.is_err() {
            idle.clear();
        } else if idle.len() < IDLE_CONNECTIONS {
            idle.push(connection);
        }
        answer
    }

    async fn call_raft<T, E>(&self, request: Request) -> Sent<T, E>
    where
        T: DeserializeOwned,
        E: DeserializeOwned + std::error::Error,
    {
        match self.call::<Result<T, RaftError<u64, E>>>(&request).await {
            Ok(answer) => answer.map_err(|error| RemoteError::new(self.id, error).into()),
            Err(error) => Err(Unreachable::new(&error).into()),
        }
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendEntriesResponse<u64>> {
        self.call_raft(Request::Entries(request)).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Sent<VoteResponse<u64>> {
        self.call_raft(Request::Vote(request)).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Sent<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        self.call_raft(Request::Chunk(request)).await
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RECONNECT))
    }
}

/// All nodes, including this one. A node's id is its position, counted from 1.
#[derive(Clone)]
pub struct Peers(pub Vec<Peer>);

impl Peers {
    pub fn parse(list: &str) -> Option<Self> {
        let parse = |(id, item): (u64, &str)| {
            let (name, address) = item.split_once('=')?;
            Some(Peer {
                id,
                name: name.into(),
                address: address.into(),
                idle: Arc::default(),
            })
        };
        let peers: Option<Vec<Peer>> = (1..).zip(list.split(',')).map(parse).collect();
        peers.map(Self)
    }

    pub fn get(&self, id: u64) -> &Peer {
        &self.0[id as usize - 1]
    }

    pub fn named(&self, name: &str) -> Option<&Peer> {
        self.0.iter().find(|peer| peer.name == name)
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Peer {
        self.get(id).clone()
    }
}
