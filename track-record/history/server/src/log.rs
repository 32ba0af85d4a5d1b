//! The Raft log and the vote, in the file `log`.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::File;
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{LogState, RaftLogReader};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::{disk, Entry, LogId, Stored, Types, Vote};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Content {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

#[derive(Serialize, Deserialize)]
enum Record {
    Start(Content),
    Vote(Vote),
    Append(Vec<Entry>),
    Truncate(u64),
}

impl Content {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Start(content) => *self = content,
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Append(entries) => {
                let indexed = entries.into_iter().map(|entry| (entry.log_id.index, entry));
                self.entries.extend(indexed);
            }
            Record::Truncate(since) => self.entries.retain(|&index, _| index < since),
        }
    }

    fn purge(&mut self, last: LogId) {
        self.purged = Some(last);
        self.entries.retain(|&index, _| index > last.index);
    }
}

#[derive(Clone)]
pub struct Reader(Arc<Mutex<Content>>);

pub struct Log {
    path: PathBuf,
    file: File,
    reader: Reader,
    snapshot: watch::Receiver<Option<LogId>>,
}

impl Log {
    /// `snapshot` tells the last entry of the durable snapshot.
    pub fn open(folder: &Path, snapshot: watch::Receiver<Option<LogId>>) -> Self {
        let path = folder.join("log");
        let mut content = Content::default();
        for record in disk::read(&path) {
            content.apply(record);
        }
        let covered = *snapshot.borrow();
        if content.purged > covered {
            disk::exit("the snapshot is older than the start of the log");
        }
        // A crash can come between the receipt of a snapshot and the purge of the log.
        if let Some(last) = covered.filter(|last| !content.entries.contains_key(&last.index)) {
            content.purge(last);
        }
        // The new file has no torn record, and syncs what a killed process had only written.
        let file = disk::replace(&path, &Record::Start(content.clone()));
        let reader = Reader(Arc::new(Mutex::new(content)));
        Self {
            path,
            file,
            reader,
            snapshot,
        }
    }

    fn store(&mut self, record: Record) {
        disk::append(&self.path, &self.file, &record);
        self.reader.0.lock().unwrap().apply(record);
    }
}

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Stored<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let content = self.0.lock().unwrap();
        let entries = content.entries.range(range).map(|(_, entry)| entry.clone());
        Ok(entries.collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Stored<Vec<Entry>> {
        let mut entries = self.try_get_log_entries(start..end).await?;
        if entries.first().map(|entry| entry.log_id.index) != Some(start) {
            entries.clear();
        }
        Ok(entries)
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Stored<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        self.reader.try_get_log_entries(range).await
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Reader;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let content = self.reader.0.lock().unwrap();
        let last = content.entries.values().last().map(|entry| entry.log_id);
        Ok(LogState {
            last_purged_log_id: content.purged,
            last_log_id: last.or(content.purged),
        })
    }

    async fn get_log_reader(&mut self) -> Reader {
        self.reader.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Stored<()> {
        self.store(Record::Vote(*vote));
        Ok(())
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote>> {
        Ok(self.reader.0.lock().unwrap().vote)
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Types>) -> Stored<()>
    where
        I: IntoIterator<Item = Entry> + Send,
    {
        self.store(Record::Append(entries.into_iter().collect()));
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, since: LogId) -> Stored<()> {
        self.store(Record::Truncate(since.index));
        Ok(())
    }

    async fn purge(&mut self, last: LogId) -> Stored<()> {
        // openraft asks for the purge while another task still stores the received snapshot.
        let covers = |snapshot: &Option<LogId>| *snapshot >= Some(last);
        drop(self.snapshot.wait_for(covers).await.unwrap());
        let content = {
            let mut content = self.reader.0.lock().unwrap();
            content.purge(last);
            content.clone()
        };
        self.file = disk::replace(&self.path, &Record::Start(content));
        Ok(())
    }
}
