//! The operations of clients and operators.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use openraft::{ChangeMembers, EmptyNode, Raft, RaftMetrics, ServerState};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};
use tokio::sync::{Mutex, RwLock};
use tokio::time::{sleep, timeout};

use crate::network::{Connection, Peers, Request};
use crate::state::{Change, Machine};
use crate::Types;

const PATIENCE: Duration = Duration::from_secs(2);
const LEASE_END: Duration = Duration::from_millis(330);
const VOTING: Duration = Duration::from_millis(50);
const JOINT_CHECK: Duration = Duration::from_millis(200);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    Read(String),
    Change(Change),
    ReadIndex,
    Leader,
    Members,
    AddMember(String),
    RemoveMember(String),
    Transfer(String),
    Elect,
    Compact,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Failure {
    /// The operation has no effect.
    Refused(String),
    Unknown(String),
}

type Answer = Result<Value, Failure>;

fn refused(reason: impl Display) -> Failure {
    Failure::Refused(reason.to_string())
}

fn unknown(reason: impl Display) -> Failure {
    Failure::Unknown(reason.to_string())
}

/// Switches heartbeats on again even if the operation is cancelled.
struct NoHeartbeats<'a>(&'a Raft<Types>);

impl<'a> NoHeartbeats<'a> {
    fn new(raft: &'a Raft<Types>) -> Self {
        raft.runtime_config().heartbeat(false);
        Self(raft)
    }
}

impl Drop for NoHeartbeats<'_> {
    fn drop(&mut self) {
        self.0.runtime_config().heartbeat(true);
    }
}

pub struct Service {
    pub id: u64,
    pub raft: Raft<Types>,
    pub machine: Machine,
    pub peers: Peers,
    pub changing_members: Mutex<()>,
    /// Requests wait while a transfer of the leadership holds this lock.
    pub silence: RwLock<()>,
}

impl Service {
    pub async fn serve(&self, mut connection: Connection) -> io::Result<()> {
        loop {
            let answer = match connection.receive().await? {
                Request::Entries(request) => json!(self.raft.append_entries(request).await),
                Request::Vote(request) => json!(self.raft.vote(request).await),
                Request::Chunk(request) => {
                    // A leader sends no heartbeats during a snapshot, so each chunk counts as one.
                    let heartbeat = AppendEntriesRequest {
                        vote: request.vote,
                        prev_log_id: None,
                        entries: Vec::new(),
                        leader_commit: None,
                    };
                    let _ = self.raft.append_entries(heartbeat).await;
                    json!(self.raft.install_snapshot(request).await)
                }
                Request::Client(operation) => json!(patiently(self.anywhere(operation)).await),
                Request::Forwarded(operation) => json!(patiently(self.lead(operation)).await),
            };
            connection.send(&answer).await?;
        }
    }

    /// Completes a change of members that stopped between its two steps.
    pub async fn leave_joint_configurations(&self) {
        loop {
            sleep(JOINT_CHECK).await;
            let _guard = self.changing_members.lock().await;
            let members = self.metrics().membership_config;
            if self.is_leader() && members.membership().get_joint_config().len() > 1 {
                let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
                let _ = patiently(self.change_members(nothing)).await;
            }
        }
    }

    fn metrics(&self) -> RaftMetrics<u64, EmptyNode> {
        self.raft.metrics().borrow().clone()
    }

    /// Tells whether openraft accepts writes at this node.
    fn is_leader(&self) -> bool {
        self.metrics().replication.is_some()
    }

    fn leader(&self) -> Option<u64> {
        // A leader that has left the cluster still names itself.
        let leader = self.metrics().current_leader;
        leader.filter(|&id| id != self.id || self.is_leader())
    }

    async fn anywhere(&self, operation: Operation) -> Answer {
        match operation {
            Operation::Read(key) => {
                self.catch_up().await?;
                Ok(json!(self.machine.state.lock().unwrap().values.get(&key)))
            }
            Operation::Members => self.members().await,
            Operation::Leader => Ok(json!(self.leader().map(|id| &self.peers.get(id).name))),
            Operation::Elect => self.elect().await,
            Operation::Compact => self.compact().await,
            operation => self.forward(operation).await,
        }
    }

    async fn forward(&self, operation: Operation) -> Answer {
        match self.leader() {
            None => Err(refused("there is no leader")),
            Some(id) if id == self.id => self.lead(operation).await,
            Some(id) => {
                let request = Request::Forwarded(operation);
                self.peers.get(id).call(&request).await.map_err(unknown)?
            }
        }
    }

    async fn lead(&self, operation: Operation) -> Answer {
        drop(self.silence.read().await);
        if !self.is_leader() {
            return Err(refused("this node is not the leader"));
        }
        let id_of = |name: &str| match self.peers.named(name) {
            Some(peer) => Ok(peer.id),
            None => Err(refused(format!("there is no node {name}"))),
        };
        match operation {
            // After any error, another leader may still commit the entry.
            Operation::Change(change) => {
                Ok(self.raft.client_write(change).await.map_err(unknown)?.data)
            }
            Operation::ReadIndex => {
                let (needed, _) = self.raft.get_read_log_id().await.map_err(refused)?;
                Ok(json!(needed.map(|id| id.index)))
            }
            Operation::AddMember(name) => self.add_member(id_of(&name)?).await,
            Operation::RemoveMember(name) => self.remove_member(id_of(&name)?).await,
            Operation::Transfer(name) => self.transfer(id_of(&name)?).await,
            _ => Err(refused("this operation cannot be forwarded")),
        }
    }

    /// Waits until this node has applied all that was committed before the call.
    async fn catch_up(&self) -> Result<(), Failure> {
        let index = self.forward(Operation::ReadIndex).await?.as_u64();
        let wait = self.raft.wait(None);
        let applied = wait.applied_index_at_least(index, "read").await;
        applied.map(drop).map_err(refused)
    }

    async fn members(&self) -> Answer {
        self.catch_up().await?;
        let members = self.machine.state.lock().unwrap().membership.clone();
        if members.membership().get_joint_config().len() > 1 {
            return Err(refused("the members are changing"));
        }
        let names = members
            .voter_ids()
            .map(|id| self.peers.get(id).name.clone());
        Ok(names.collect())
    }

    async fn change_members(&self, change: ChangeMembers<u64, EmptyNode>) -> Answer {
        let changed = self.raft.change_membership(change, false).await;
        changed.map(|_| Value::Null).map_err(unknown)
    }

    async fn add_member(&self, id: u64) -> Answer {
        let _guard = self.changing_members.lock().await;
        let caught_up = self.raft.add_learner(id, EmptyNode {}, true).await;
        caught_up.map_err(unknown)?;
        let change = ChangeMembers::AddVoterIds([id].into());
        self.change_members(change).await
    }

    async fn remove_member(&self, id: u64) -> Answer {
        let _guard = self.changing_members.lock().await;
        let members = self.metrics().membership_config;
        let change = if members.voter_ids().any(|voter| voter == id) {
            ChangeMembers::RemoveVoters([id].into())
        } else {
            ChangeMembers::RemoveNodes([id].into())
        };
        self.change_members(change).await
    }

    /// Stays silent until the lease ends, because followers refuse to vote before that.
    async fn transfer(&self, id: u64) -> Answer {
        if id == self.id {
            return self.elect().await;
        }
        let silence = (self.silence.write().await, NoHeartbeats::new(&self.raft));
        sleep(LEASE_END).await;
        let resume = async {
            sleep(VOTING).await;
            drop(silence);
        };
        let request = Request::Client(Operation::Elect);
        let (won, ()) = tokio::join!(self.peers.get(id).call(&request), resume);
        won.map_err(unknown)?
    }

    /// Starts an election, and returns whether this node wins it.
    async fn elect(&self) -> Answer {
        self.raft.trigger().elect().await.map_err(unknown)?;
        let wait = self.raft.wait(Some(PATIENCE / 2));
        let won = wait.state(ServerState::Leader, "election").await;
        Ok(json!(won.is_ok()))
    }

    /// Takes a snapshot, and purges the entries that it covers.
    async fn compact(&self) -> Answer {
        let Some(applied) = self.metrics().last_applied else {
            return Ok(Value::Null);
        };
        // openraft ignores the trigger while it builds an earlier snapshot.
        while self.metrics().snapshot < Some(applied) {
            self.raft.trigger().snapshot().await.map_err(unknown)?;
            let wait = self.raft.wait(Some(PATIENCE / 10));
            let _ = wait
                .metrics(|now| now.snapshot >= Some(applied), "compact")
                .await;
        }
        let purged = self.raft.trigger().purge_log(applied.index).await;
        purged.map(|()| Value::Null).map_err(unknown)
    }
}

async fn patiently(work: impl std::future::Future<Output = Answer>) -> Answer {
    let answer = timeout(PATIENCE, work).await;
    answer.unwrap_or_else(|_| Err(unknown("timed out")))
}
