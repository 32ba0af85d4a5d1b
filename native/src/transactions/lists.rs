//! Derives facts from the reads of lists (`harness.checker.transactions.lists`), key by key.

use super::facts::{Chain, Facts, INITIAL, Kind, Name, Stage};
use super::history::{Access, History, begins_with};
use super::threads::both;
use super::writes::{Write, Writes};
use crate::clock::Clock;
use crate::groups::Groups;
use crate::history::table::Outcome;
use crate::history::values::{NIL, Value};
use pyo3::PyResult;
use rustc_hash::FxHashSet;

/// A read of a list.
#[derive(Clone, Copy)]
struct Read<'a> {
    reader: u32,
    elements: &'a [Value],
    /// How many of the last elements are the reader's. None if its appends are not the last.
    own: Option<usize>,
    /// Whether the reader appends to the list later, but not earlier.
    updates: bool,
}

/// The same memory is used for one key after the other.
struct Observer<'a> {
    history: &'a History,
    clock: &'a mut Clock,
    facts: Facts,
    writes: Writes,
    reads: Vec<Read<'a>>,
    /// The writes of the list that was examined last, and the place of each write in this list.
    order: Vec<Write>,
    places: Vec<Option<u32>>,
    /// For the first write of each transaction, the write that must be its next one in the list.
    expected: Vec<Option<u32>>,
    reported: FxHashSet<(Name, Value)>,
}

/// Some edges may lead to transactions that did not commit, because only a later key may show that.
pub fn observe(history: &History, clock: &mut Clock) -> PyResult<Facts> {
    let accesses = history.by_key();
    let mut keys: Vec<u32> = (0..accesses.len() as u32).collect();
    keys.sort_by_cached_key(|key| {
        let read = accesses.get(*key).iter().find(|it| history.written(it.step).is_none());
        (read.is_none(), read.or(accesses.get(*key).first()))
    });
    let ((early, late), other_clock) = (keys.split_at(keys.len() / 2), clock.clone());
    let (facts, others) = both(
        || observe_keys(history, &accesses, early, clock),
        || observe_keys(history, &accesses, late, &mut other_clock.clone()),
    );
    let mut facts = facts?;
    facts.merge(others?);
    let Facts { chains, committed, .. } = &mut facts;
    chains.retain_mut(|(_, parts)| {
        parts.retain(|it| committed[it.first as usize]);
        parts.len() > 1
    });
    Ok(facts)
}

fn observe_keys(
    history: &History,
    accesses: &Groups<Access>,
    keys: &[u32],
    clock: &mut Clock,
) -> PyResult<Facts> {
    let mut it = Observer {
        history,
        clock,
        facts: Facts::new(history),
        writes: Writes::default(),
        reads: Vec::new(),
        order: Vec::new(),
        places: Vec::new(),
        expected: Vec::new(),
        reported: FxHashSet::default(),
    };
    for key in keys.iter().copied() {
        it.facts.key = key;
        it.writes.index(history, accesses.get(key));
        it.reads.clear();
        it.clock.tick(it.writes.all.len())?;
        let mut first = 0;
        for own in accesses.get(key).chunk_by(|a, b| a.transaction == b.transaction) {
            first += it.add_reads(own, first)?;
        }
        it.facts.stage = Stage::Order;
        let is_ordered = it.find_order()?;
        it.facts.stage = Stage::Dependencies;
        if is_ordered {
            it.add_dependencies()?;
        }
        it.add_losses(is_ordered);
    }
    Ok(Facts { repeated: it.writes.repeated, ..it.facts })
}

impl<'a> Observer<'a> {
    /// Adds the reads of one transaction, and records where it contradicts itself. Its writes begin
    /// at the place `first`. Returns their number.
    #[inline]
    fn add_reads(&mut self, accesses: &[Access], first: usize) -> PyResult<usize> {
        let (history, writes, facts) = (self.history, &self.writes, &mut self.facts);
        let reader = accesses[0].transaction;
        let count = writes.all[first..].iter().take_while(|it| it.transaction == reader).count();
        let (mut appended, mut seen) = (0, None);
        for access in accesses {
            if history.written(access.step).is_some() {
                appended += 1;
                continue;
            }
            facts.stage = Stage::Step(*access);
            let elements = history.list(access.step);
            let (own, later) = writes.all[first..first + count].split_at(appended);
            let (foreign, last) = elements.split_at(elements.len().saturating_sub(appended));
            let mut read =
                Read { reader, elements, own: None, updates: appended == 0 && count > 0 };
            self.clock.tick(1 + count * elements.len())?;
            if let Some(early) = later.iter().find(|it| elements.contains(&it.value)) {
                facts.flaw(Name::FutureRead, early.value, &[reader]);
            } else if !own.iter().map(|it| &it.value).eq(last) {
                let concerned = [reader, writes.writer(elements.last())];
                facts.flaw(Name::Internal, own[appended - 1].value, &concerned);
            } else {
                if let Some(before) = seen.filter(|it| *it != foreign) {
                    let [one, other] = differing(writes, before, foreign);
                    facts.flaw(Name::NonRepeatableRead, NIL, &[reader, one, other]);
                }
                seen = seen.or(Some(foreign));
                read.own = Some(appended);
            }
            self.reads.push(read);
        }
        Ok(count)
    }

    /// Examines the longest read. Returns false if the reads show no possible order.
    fn find_order(&mut self) -> PyResult<bool> {
        let flaws = self.facts.flaws.len();
        let Some(longest) = self.reads.iter().rev().max_by_key(|it| it.elements.len()).copied()
        else {
            self.examine(&[], INITIAL);
            return Ok(true);
        };
        self.facts.witnesses[self.facts.key as usize] = Some(longest.reader);
        let others = self.reads.iter().filter(|it| !begins_with(longest.elements, it.elements));
        let others: Vec<Read> = others.copied().collect();
        if let Some(other) = others.first() {
            let [one, two] = differing(&self.writes, other.elements, longest.elements);
            self.facts.flaw(
                Name::IncompatibleOrder,
                NIL,
                &[other.reader, longest.reader, one, two],
            );
        }
        self.reported = FxHashSet::default();
        for read in [longest].iter().chain(&others) {
            self.clock.tick(self.writes.all.len() + read.elements.len())?;
            self.examine(read.elements, read.reader);
        }
        Ok(self.facts.flaws.len() == flaws)
    }

    /// Finds the writes of the elements of one list, and records the flaws in it.
    fn examine(&mut self, elements: &[Value], reader: u32) {
        let Observer { facts, writes, order, places, expected, reported, .. } = self;
        order.clear();
        places.clear();
        places.resize(writes.all.len(), None);
        expected.clear();
        expected.extend((0..writes.all.len() as u32).map(Some));
        let mut report = |facts: &mut Facts, name, element, writers: [u32; 2]| {
            if reported.insert((name, element)) {
                facts.flaw(name, element, &[reader, writers[0], writers[1]]);
            }
        };
        let mut aborted: Option<Write> = None;
        for element in elements {
            let Some(place) = writes.place(*element) else {
                report(facts, Name::GarbageRead, *element, [INITIAL; 2]);
                continue;
            };
            let write = writes.all[place];
            let writer = [write.transaction, INITIAL];
            facts.saw(&write);
            if places[place].replace(order.len() as u32).is_some() {
                report(facts, Name::DuplicateElements, *element, writer);
            } else if write.outcome == Outcome::Fail {
                aborted = aborted.or(Some(write));
                report(facts, Name::AbortedRead, *element, writer);
            } else {
                if let Some(it) = aborted.take_if(|_| write.outcome == Outcome::Ok) {
                    report(facts, Name::DirtyUpdate, it.value, [it.transaction, write.transaction]);
                }
                let next = &mut expected[write.first as usize];
                if next.take_if(|it| *it != place as u32).is_some() {
                    report(facts, Name::OwnOrder, *element, writer);
                }
                *next = next.map(|it| it + 1);
            }
            order.push(write);
        }
    }

    /// Appends that were never read come after the others.
    fn add_dependencies(&mut self) -> PyResult<()> {
        let (facts, order) = (&mut self.facts, &self.order);
        let last = order.last().map_or(INITIAL, |it| it.transaction);
        let unread = self.writes.all.iter().zip(&self.places).filter(|(it, place)| {
            place.is_none() && it.is_last && it.outcome != Outcome::Fail && it.transaction != last
        });
        let unread: Vec<u32> = unread.map(|(it, _)| it.transaction).collect();
        order
            .windows(2)
            .for_each(|it| facts.depend(it[0].transaction, it[1].transaction, Kind::Ww));
        unread.iter().for_each(|it| facts.depend(last, *it, Kind::Ww));
        if unread.len() > 1 {
            let chain = |it: &u32| Chain { first: *it, last: *it, readers: Vec::new() };
            facts.chains.push((facts.key, unread.iter().map(chain).collect()));
        }
        // For each length, the first transaction that read it and appended.
        let updaters = &mut self.expected;
        updaters.clear();
        updaters.resize(order.len() + 1, None);
        for Read { reader, elements, own, updates } in self.reads.iter().copied() {
            let Some(length) = own.map(|it| elements.len() - it) else { continue };
            if let Some(write) = order[..length].last() {
                facts.reads_of_writes += 1;
                facts.depend(write.transaction, reader, Kind::Wr);
                if !write.is_last {
                    facts.flaw(Name::IntermediateRead, write.value, &[reader, write.transaction]);
                    continue;
                }
            }
            if let Some(next) = order.get(length) {
                facts.depend(reader, next.transaction, Kind::Rw);
            } else {
                self.clock.tick(unread.len())?;
                unread.iter().for_each(|it| facts.depend(reader, *it, Kind::Rw));
            }
            if updates && *updaters[length].get_or_insert(reader) != reader {
                facts.flaw(Name::LostUpdate, NIL, &[reader, updaters[length].unwrap_or(INITIAL)]);
            }
        }
        Ok(())
    }

    /// Records the acknowledged elements that are in none of the final reads.
    fn add_losses(&mut self, is_ordered: bool) {
        let call = |place: u32| &self.history.transactions[place as usize];
        let last_reads = self.reads.iter().filter(|it| call(it.reader).is_final);
        let Some(reader) = last_reads.clone().next_back().map(|it| it.reader) else { return };
        let length = last_reads.clone().map(|it| it.elements.len() as u32).max();
        let unordered = last_reads.filter(|_| !is_ordered);
        let kept: FxHashSet<Value> = unordered.flat_map(|it| it.elements).copied().collect();
        for (write, place) in self.writes.all.iter().zip(&self.places) {
            let is_kept = match is_ordered {
                true => place.is_some() && *place < length,
                false => kept.contains(&write.value),
            };
            if !is_kept
                && write.outcome == Outcome::Ok
                && call(write.transaction).end < call(reader).start
            {
                self.facts.flaw(Name::LostElement, write.value, &[reader, write.transaction]);
            }
        }
    }
}

/// The writers of the first elements in which two lists differ.
fn differing(writes: &Writes, one: &[Value], other: &[Value]) -> [u32; 2] {
    let at = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    [writes.writer(one.get(at)), writes.writer(other.get(at))]
}
