//! What the reads of a history prove (`harness.checker.transactions.facts`).

use super::history::{Access, History};
use super::writes::Write;
use crate::history::table::Outcome;
use crate::history::values::Value;

/// Stands for the writer of the initial state.
pub const INITIAL: u32 = u32::MAX;

/// The kind of a dependency. Of several between two transactions, a cycle shows the first kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Kind {
    #[default]
    Ww,
    Wr,
    Process,
    Realtime,
    Rw,
}

impl Kind {
    pub const NAMES: [&str; 5] = ["ww", "wr", "process", "realtime", "rw"];

    #[inline(always)]
    pub fn bit(self) -> u8 {
        1 << self as u8
    }

    /// Whether this is an order of calls, which needs no key.
    pub fn is_of_calls(self) -> bool {
        matches!(self, Kind::Process | Kind::Realtime)
    }
}

/// `before` must come before `after`.
#[derive(Clone, Copy)]
pub struct Edge {
    pub before: u32,
    pub after: u32,
    pub kind: Kind,
    pub key: u32,
    /// Whether it holds only for an order of writes that no read shows.
    pub assumed: bool,
}

/// A kind of violation that needs no cycle. `compiled.py` has the findings for these names.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Name {
    FutureRead,
    Internal,
    NonRepeatableRead,
    IncompatibleOrder,
    GarbageRead,
    DuplicateElements,
    OwnOrder,
    AbortedRead,
    DirtyUpdate,
    IntermediateRead,
    LostUpdate,
    LostElement,
    LostWrite,
}

impl Name {
    /// Whether this is lost data, which breaks no level.
    pub fn is_loss(self) -> bool {
        matches!(self, Name::LostElement | Name::LostWrite)
    }

    pub fn breaks_read_uncommitted(self) -> bool {
        use Name::*;
        matches!(self, IncompatibleOrder | GarbageRead | DuplicateElements | OwnOrder)
    }
}

pub struct Flaw {
    pub name: Name,
    pub key: u32,
    pub value: Value,
    pub transactions: Vec<u32>,
    pub stage: Stage,
}

/// When Python finds a flaw. Both give the same examples if the flaws are sorted by this.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Stage {
    /// At a step of a transaction.
    Step(Access),
    #[default]
    Order,
    Dependencies,
}

/// Successive versions of a key: the first and the last writer, and the readers of the last.
pub struct Chain {
    pub first: u32,
    pub last: u32,
    pub readers: Vec<u32>,
}

#[derive(Default)]
pub struct Facts {
    pub committed: Vec<bool>,
    pub edges: Vec<Edge>,
    /// The edges of the facts that were merged into these. Joining the two would copy them.
    pub later_edges: Vec<Edge>,
    pub flaws: Vec<Flaw>,
    /// Each key whose order of writes is partly unknown, with the parts that are known.
    pub chains: Vec<(u32, Vec<Chain>)>,
    /// For each list, the transaction whose read shows the order of its elements.
    pub witnesses: Vec<Option<u32>>,
    /// For each step that reads a register, the writer that it depends on.
    pub versions: Vec<Option<u32>>,
    pub saw_unconfirmed: bool,
    pub reads_of_writes: usize,
    /// A transaction that writes a value again, and the one that wrote it first. If there is one,
    /// the other facts have no meaning.
    pub repeated: Option<(u32, u32)>,
    /// The key whose facts are being added.
    pub key: u32,
    pub stage: Stage,
}

impl Facts {
    pub fn new(history: &History) -> Facts {
        Facts {
            committed: history.transactions.iter().map(|it| it.outcome == Outcome::Ok).collect(),
            witnesses: vec![None; history.names.len()],
            ..Facts::default()
        }
    }

    /// Records that a write was read.
    #[inline]
    pub fn saw(&mut self, write: &Write) {
        if write.outcome != Outcome::Ok {
            self.saw_unconfirmed = true;
            self.committed[write.transaction as usize] = write.outcome == Outcome::Info;
        }
    }

    /// Adds a dependency, unless it is trivial.
    #[inline(always)]
    pub fn depend(&mut self, before: u32, after: u32, kind: Kind) {
        if before != after && before != INITIAL {
            self.edges.push(Edge { before, after, kind, key: self.key, assumed: false });
        }
    }

    #[cold]
    pub fn flaw(&mut self, name: Name, value: Value, concerned: &[u32]) {
        let mut transactions = Vec::with_capacity(concerned.len());
        for it in concerned {
            if *it != INITIAL && !transactions.contains(it) {
                transactions.push(*it);
            }
        }
        self.flaws.push(Flaw { name, key: self.key, value, transactions, stage: self.stage });
    }

    /// Adds the facts of other keys of lists.
    pub fn merge(&mut self, other: Facts) {
        self.committed.iter_mut().zip(other.committed).for_each(|(it, other)| *it |= other);
        self.witnesses.iter_mut().zip(other.witnesses).for_each(|(it, other)| *it = it.or(other));
        self.later_edges = other.edges;
        self.flaws.extend(other.flaws);
        self.chains.extend(other.chains);
        self.saw_unconfirmed |= other.saw_unconfirmed;
        self.reads_of_writes += other.reads_of_writes;
        self.repeated = self.repeated.into_iter().chain(other.repeated).min();
    }

    /// Further transactions without which a dependency cannot be shown.
    pub fn needed_for(&self, edge: &Edge, history: &History) -> Vec<u32> {
        match edge.kind {
            Kind::Ww => self.witnesses[edge.key as usize].into_iter().collect(),
            Kind::Rw if !history.has_lists => {
                let steps = history.transactions[edge.before as usize].steps.clone();
                let of_key = steps.filter(|it| history.key(*it) == edge.key);
                of_key
                    .filter_map(|it| self.versions[it as usize])
                    .filter(|it| *it != INITIAL)
                    .collect()
            }
            _ => Vec::new(),
        }
    }
}
