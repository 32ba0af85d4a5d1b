//! Derives facts from the reads of registers (`harness.checker.transactions.registers`).
//!
//! A version is identified by its writer.

use super::facts::{Chain, Facts, INITIAL, Kind, Name, Stage};
use super::history::{Access, History};
use super::writes::Writes;
use crate::clock::Clock;
use crate::history::steps::Action;
use crate::history::table::Outcome;
use crate::history::values::{NIL, Value};
use pyo3::PyResult;

pub fn observe(history: &History, clock: &mut Clock) -> PyResult<Facts> {
    let (mut facts, mut writes) = (Facts::new(history), Writes::default());
    facts.versions = vec![None; history.steps()];
    let accesses = history.by_key();
    let mut keys: Vec<u32> = (0..accesses.len() as u32).collect();
    keys.sort_by_cached_key(|key| {
        accesses.get(*key).iter().find(|it| history.written(it.step).is_some())
    });
    // All keys must be read first, because any of them may show that a transaction committed.
    for key in &keys {
        clock.tick(accesses.get(*key).len())?;
        facts.key = *key;
        writes.index(history, accesses.get(*key));
        for own in accesses.get(*key).chunk_by(|a, b| a.transaction == b.transaction) {
            add_versions(&mut facts, history, &writes, own);
        }
    }
    for Access { transaction, step } in history.accesses() {
        if let Some(writer) = facts.versions[step as usize] {
            facts.key = history.key(step);
            facts.reads_of_writes += usize::from(writer != INITIAL);
            facts.depend(writer, transaction, Kind::Wr);
        }
    }
    facts.stage = Stage::Dependencies;
    for key in keys {
        facts.key = key;
        let register = Register::new(&facts, history, accesses.get(key));
        register.add_dependencies(&mut facts, clock)?;
        register.add_loss(&mut facts, history);
    }
    Ok(Facts { repeated: writes.repeated, ..facts })
}

/// Finds the versions that one transaction has read from one key.
fn add_versions(facts: &mut Facts, history: &History, writes: &Writes, accesses: &[Access]) {
    let (mut own, mut seen) = (None, None);
    for access @ Access { transaction: reader, step } in accesses.iter().copied() {
        let Action::Read(value) = history.action(step) else {
            own = history.written(step);
            continue;
        };
        if own == Some(value) {
            continue;
        }
        facts.stage = Stage::Step(access);
        let write = writes.of(value).inspect(|it| facts.saw(it));
        let writer = write.map_or(INITIAL, |it| it.transaction);
        match (write, own) {
            (None, _) if value != NIL => facts.flaw(Name::GarbageRead, value, &[reader]),
            (_, Some(own)) => facts.flaw(Name::Internal, own, &[reader, writer]),
            _ if writer == reader => facts.flaw(Name::FutureRead, value, &[reader]),
            (Some(it), _) if it.outcome == Outcome::Fail => {
                facts.flaw(Name::AbortedRead, value, &[reader, writer])
            }
            (Some(it), _) if !it.is_last => {
                facts.flaw(Name::IntermediateRead, value, &[reader, writer])
            }
            _ => {
                if let Some(before) = seen.replace(writer).filter(|it| *it != writer) {
                    facts.flaw(Name::NonRepeatableRead, NIL, &[reader, before, writer]);
                }
                facts.versions[step as usize] = Some(writer);
            }
        }
    }
}

/// A committed transaction that writes a register.
struct Child {
    /// The version that it had read before. Otherwise the initial one, which precedes all others.
    parent: u32,
    writer: u32,
    value: Value,
}

/// The versions of one key.
struct Register {
    /// Sorted by parent and writer.
    children: Vec<Child>,
    /// Pairs of a version and a reader, sorted.
    reads: Vec<(u32, u32)>,
    /// The versions in the order of their reads.
    read_order: Vec<u32>,
}

impl Register {
    fn new(facts: &Facts, history: &History, accesses: &[Access]) -> Register {
        let (mut children, mut reads) = (Vec::new(), Vec::new());
        for own in accesses.chunk_by(|a, b| a.transaction == b.transaction) {
            let (mut parent, mut child) = (INITIAL, None);
            for Access { transaction, step } in own.iter().copied() {
                if let Some(version) = facts.versions[step as usize] {
                    parent = version;
                    reads.push((version, transaction));
                } else if let Some(value) = history.written(step) {
                    child = Some(Child { parent, writer: transaction, value });
                }
            }
            children.extend(child.filter(|it| facts.committed[it.writer as usize]));
        }
        let read_order = reads.iter().map(|it| it.0).collect();
        children.sort_unstable_by_key(|it| (it.parent, it.writer));
        reads.sort_unstable();
        reads.dedup();
        Register { children, reads, read_order }
    }

    fn children(&self, version: u32) -> &[Child] {
        let rest = &self.children[self.children.partition_point(|it| it.parent < version)..];
        &rest[..rest.partition_point(|it| it.parent == version)]
    }

    fn readers(&self, version: u32) -> impl Iterator<Item = u32> + '_ {
        let rest = &self.reads[self.reads.partition_point(|it| it.0 < version)..];
        rest.iter().take_while(move |it| it.0 == version).map(|it| it.1)
    }

    fn add_dependencies(&self, facts: &mut Facts, clock: &mut Clock) -> PyResult<()> {
        let mut families: Vec<_> = self.children.chunk_by(|a, b| a.parent == b.parent).collect();
        families.sort_unstable_by_key(|it| it[0].writer);
        for later in families {
            let parent = later[0].parent;
            for reader in self.readers(parent) {
                clock.tick(later.len())?;
                later.iter().for_each(|it| facts.depend(reader, it.writer, Kind::Rw));
            }
            if later.len() > 1 {
                let writers = later.iter().map(|it| it.writer);
                let mut updaters =
                    writers.filter(|it| self.reads.binary_search(&(parent, *it)).is_ok());
                let first = updaters.next().unwrap_or(INITIAL);
                updaters.for_each(|it| facts.flaw(Name::LostUpdate, NIL, &[it, first, parent]));
            }
        }
        if let firsts @ [_, _, ..] = self.children(INITIAL) {
            facts.chains.push((facts.key, firsts.iter().map(|it| self.chain(it.writer)).collect()));
        }
        Ok(())
    }

    fn chain(&self, first: u32) -> Chain {
        let mut last = first;
        while let Some(child) = self.children(last).first() {
            last = child.writer;
        }
        Chain { first, last, readers: self.readers(last).collect() }
    }

    /// Data is lost if each final read returned a version that an acknowledged write had replaced.
    fn add_loss(&self, facts: &mut Facts, history: &History) {
        let is_final = |reader: u32| history.transactions[reader as usize].is_final;
        let mut losses = Vec::new();
        for (version, reader) in self.reads.iter().copied().filter(|it| is_final(it.1)) {
            let mut children = self.children(version).iter();
            let Some(child) = children.find(|it| history.outcome(it.writer) == Outcome::Ok) else {
                return;
            };
            losses.push((version, reader, child));
        }
        let loss_of = |version: &u32| losses.iter().find(|it| it.0 == *version);
        if let Some((version, reader, child)) = self.read_order.iter().find_map(loss_of) {
            facts.flaw(Name::LostWrite, child.value, &[*reader, child.writer, *version]);
        }
    }
}
