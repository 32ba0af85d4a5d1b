//! The keys and values. A restart rebuilds them from the file `snapshot` and the log.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use openraft::storage::RaftStateMachine;
use openraft::{EmptyNode, EntryPayload, RaftSnapshotBuilder, Snapshot, SnapshotMeta};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};
use tokio::sync::watch;

use crate::{disk, Entry, LogId, Membership, Stored, Types};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    Write(String, Value),
    Cas(String, Value, Value),
    Delete(String),
    Append(String, Value),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    pub applied: Option<LogId>,
    pub membership: Membership,
    pub values: BTreeMap<String, Value>,
}

impl State {
    fn apply(&mut self, entry: Entry) -> Value {
        self.applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => {
                self.membership = Membership::new(self.applied, members);
            }
            EntryPayload::Normal(change) => return self.change(change),
        }
        Value::Null
    }

    fn change(&mut self, change: Change) -> Value {
        match change {
            Change::Write(key, value) => drop(self.values.insert(key, value)),
            Change::Delete(key) => drop(self.values.remove(&key)),
            Change::Cas(key, old, new) => {
                if self.values.get(&key).unwrap_or(&Value::Null) != &old {
                    return json!(false);
                }
                self.values.insert(key, new);
            }
            Change::Append(key, element) => match self.values.entry(key).or_insert(json!([])) {
                Value::Array(list) => list.push(element),
                other => *other = json!([element]),
            },
        }
        json!(true)
    }

    fn snapshot(&self) -> Snapshot<Types> {
        Snapshot {
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
                // All nodes have the same bytes after the same entry.
                snapshot_id: self.applied.map(|id| id.to_string()).unwrap_or_default(),
            },
            snapshot: Box::new(Cursor::new(serde_json::to_vec(self).unwrap())),
        }
    }
}

#[derive(Clone)]
pub struct Machine {
    pub state: Arc<Mutex<State>>,
    /// The last entry of the durable snapshot.
    pub covered: watch::Sender<Option<LogId>>,
    saved: Arc<tokio::sync::Mutex<State>>,
    path: PathBuf,
}

impl Machine {
    pub fn open(folder: &Path) -> Self {
        // A killed process may have renamed a file without syncing the folder.
        disk::sync_folder(folder);
        let path = folder.join("snapshot");
        let state: State = disk::read(&path).pop().unwrap_or_default();
        Self {
            covered: watch::Sender::new(state.applied),
            state: Arc::new(Mutex::new(state.clone())),
            saved: Arc::new(state.into()),
            path,
        }
    }

    async fn save(&self, state: &State) {
        let mut saved = self.saved.lock().await;
        // A received snapshot can overtake one that this node is building.
        if state.applied > saved.applied {
            disk::replace(&self.path, state);
            *saved = state.clone();
            self.covered.send_replace(state.applied);
        }
    }
}

pub struct Builder(Machine, State);

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        self.0.save(&self.1).await;
        let snapshot = self.1.snapshot();
        eprintln!("saved snapshot {}", snapshot.meta.snapshot_id);
        Ok(snapshot)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Stored<(Option<LogId>, Membership)> {
        let state = self.state.lock().unwrap();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Stored<Vec<Value>>
    where
        I: IntoIterator<Item = Entry> + Send,
    {
        let mut state = self.state.lock().unwrap();
        Ok(entries
            .into_iter()
            .map(|entry| state.apply(entry))
            .collect())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(self.clone(), self.state.lock().unwrap().clone())
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, EmptyNode>,
        bytes: Box<Cursor<Vec<u8>>>,
    ) -> Stored<()> {
        let state: State = serde_json::from_slice(bytes.get_ref())
            .unwrap_or_else(|error| disk::exit(format!("received a corrupt snapshot: {error}")));
        self.save(&state).await;
        *self.state.lock().unwrap() = state;
        eprintln!("received and installed snapshot {}", meta.snapshot_id);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        let saved = self.saved.lock().await;
        Ok(saved.applied.map(|_| saved.snapshot()))
    }
}
