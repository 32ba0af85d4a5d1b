//! Proves in polynomial time that some histories have no legal order.
//!
//! It replaces the object with a *relaxed* one, which allows more. In the relaxed object an
//! operation is not used up: it can take effect any number of times while it is open, and an
//! unanswered operation for ever. One condition stays. An operation that returns must have been
//! *seen* between its call and its return: a read in a state that allows it, a write in the state
//! after it, and a compare-and-set on the way from the state before it to the state after it.
//!
//! Every legal order of the real object is also one of the relaxed object, in which each operation
//! takes effect once and is seen then. So if the relaxed object cannot pass a return, no legal
//! order does. If it passes all returns, nothing is proven.
//!
//! The relaxed object never has to choose between operations. A configuration is a state and the
//! set of open operations that were seen. The object may as well visit every state that it can
//! reach, and see everything there:
//!
//! - States that it reaches through an open write can be reached again from each other. So every
//!   configuration in them has seen everything in all of them.
//! - From other states only a chain of compare-and-set operations leads on, and there may be no way
//!   back. The search assumes that everything on the chain was seen. That allows too much, so a
//!   refutation is still correct.
//!
//! Therefore there is usually one set for each state, instead of an exponential number of sets of
//! used operations.
//!
//! Steps are taken only if a return needs them, or if the last open operation with some effect
//! returns. Until then the effect stays available.

use crate::masks::Mask;
use crate::number_map::ByState;
use crate::open_operations::Reads;
use crate::problem::{Context, Kind, Problem};
use pyo3::PyResult;
use rustc_hash::FxHashMap;

/// The search gives up if there are more configurations than this.
const MAX_CONFIGS: usize = 20_000;

/// The position of a return that no legal order passes, which need not be the first one. None if
/// nothing is proven.
pub fn refuted(problem: &Problem, context: &mut Context) -> PyResult<Option<u32>> {
    if !problem.is_register() {
        return Ok(None);
    }
    let (_, slots) = problem.ends();
    match slots.div_ceil(64) {
        0 | 1 => Relaxed::<[u64; 1]>::new(problem, 1, slots).run(context),
        2 => Relaxed::<[u64; 2]>::new(problem, 2, slots).run(context),
        words => Relaxed::<Box<[u64]>>::new(problem, words, slots).run(context),
    }
}

/// Open compare-and-set operations with the same states before and after.
struct Cas<M> {
    to: u32,
    /// The number of them, unanswered ones included.
    open: u32,
    /// The slots of those that will return.
    slots: M,
}

/// The relaxed object, with its configurations. Each open operation that will return has a slot in
/// the masks.
struct Relaxed<'a, M> {
    problem: &'a Problem,
    words: usize,
    /// States with the operations that were seen. Usually no set contains another one of the same
    /// state.
    configs: Vec<(u32, M)>,
    slot_of: Vec<u32>,
    free_slots: Vec<u32>,
    /// The operations that are seen in a state: reads that it allows, and writes that lead to it.
    seen_in: Reads<M>,
    /// State → the number of writes that lead to it, and all states with at least one.
    writes: ByState<u32>,
    written: Vec<u32>,
    /// State → the compare-and-set operations that it allows.
    cas: ByState<Vec<Cas<M>>>,
    /// State → the number of the last traversal that has visited it.
    visited: ByState<u32>,
    traversal: u32,
    /// Memory that `pass` and `settle` reuse.
    kept: Vec<(u32, M)>,
    index: FxHashMap<u32, Vec<usize>>,
}

impl<'a, M: Mask> Relaxed<'a, M> {
    fn new(problem: &'a Problem, words: usize, slots: usize) -> Self {
        Relaxed {
            problem,
            words,
            configs: vec![(problem.initial, M::zero(words))],
            slot_of: vec![0; problem.classes.len()],
            free_slots: (0..slots as u32).rev().collect(),
            seen_in: Reads::new(words),
            writes: ByState::default(),
            written: Vec::new(),
            cas: ByState::default(),
            visited: ByState::default(),
            traversal: 0,
            kept: Vec::new(),
            index: FxHashMap::default(),
        }
    }

    fn run(mut self, context: &mut Context) -> PyResult<Option<u32>> {
        for (position, event) in self.problem.events.iter().enumerate() {
            let operation = event >> 1;
            if event & 1 == 0 {
                self.open(operation);
                continue;
            }
            context.clock.tick(self.configs.len() + 4)?;
            self.pass(operation, context)?;
            if self.configs.is_empty() {
                return Ok(Some(position as u32));
            }
            if self.configs.len() > MAX_CONFIGS {
                return Ok(None);
            }
        }
        Ok(None)
    }

    /// Handles a call.
    fn open(&mut self, operation: u32) {
        let problem = self.problem;
        let cls = problem.classes[operation as usize] as usize;
        let (at, to) = (problem.at[cls], problem.to[cls]);
        let mut bit = M::zero(self.words);
        if problem.returned[operation as usize] {
            let slot = self.free_slots.pop().expect("there is a slot for each open operation");
            self.slot_of[operation as usize] = slot;
            bit.set(slot);
            match problem.kinds[cls] {
                Kind::Write => self.seen_in.add(Kind::Read, to, slot),
                Kind::Cas => {}
                kind => self.seen_in.add(kind, at, slot),
            }
        }
        match problem.kinds[cls] {
            Kind::Write => {
                let open = self.writes.entry(to);
                if *open == 0 {
                    self.written.push(to);
                }
                *open += 1;
            }
            Kind::Cas => {
                let cas = self.cas.entry(at);
                match cas.iter_mut().find(|one| one.to == to) {
                    Some(one) => {
                        one.open += 1;
                        one.slots.join(&bit);
                    }
                    None => cas.push(Cas { to, open: 1, slots: bit }),
                }
            }
            _ => {}
        }
    }

    /// Whether only one open operation has the effect of this class.
    fn is_last(&self, cls: usize) -> bool {
        let (at, to) = (self.problem.at[cls], self.problem.to[cls]);
        match self.problem.kinds[cls] {
            Kind::Write => self.writes.get(to) == Some(&1),
            Kind::Cas => self.cas.list(at).iter().any(|one| one.to == to && one.open == 1),
            _ => false,
        }
    }

    /// Handles a return: keeps the configurations in which the operation was seen.
    fn pass(&mut self, operation: u32, context: &mut Context) -> PyResult<()> {
        let cls = self.problem.classes[operation as usize] as usize;
        let slot = self.slot_of[operation as usize];
        let last = self.is_last(cls);
        let configs = std::mem::take(&mut self.configs);
        // What was seen in the configurations from which steps are taken.
        let mut departures: Vec<M> = Vec::new();
        for (state, mut seen) in configs {
            seen.join(&self.seen_in.allowed(state));
            if seen.has(slot) {
                self.kept.push((state, seen.clone()));
                if !last {
                    continue;
                }
            }
            let mut reached = vec![state];
            let has_cas = !self.cas.list(state).is_empty();
            let returns = has_cas && self.follow_cas(&mut reached, &mut seen);
            context.clock.tick(reached.len() + 8)?;
            if seen.has(slot) {
                let reached = reached.iter().filter(|after| **after != state || returns);
                self.kept.extend(reached.map(|after| (*after, seen.clone())));
            }
            departures.push(seen);
        }
        if !departures.is_empty() && !self.written.is_empty() {
            // The states that a write leads to, followed by any operations, and what is seen there.
            let (mut reached, mut seen_there) = (self.written.clone(), M::zero(self.words));
            self.follow_cas(&mut reached, &mut seen_there);
            for seen in &mut departures {
                seen.join(&seen_there);
            }
            for seen in maximal(departures).into_iter().filter(|seen| seen.has(slot)) {
                context.clock.tick(reached.len())?;
                self.kept.extend(reached.iter().map(|state| (*state, seen.clone())));
            }
        }
        self.close(cls, slot);
        self.settle(slot, context)
    }

    /// Adds all states that compare-and-set can reach from those in `reached`, and what is seen on
    /// the way. Returns whether the first state can be reached again.
    fn follow_cas(&mut self, reached: &mut Vec<u32>, seen: &mut M) -> bool {
        self.traversal += 1;
        for state in &*reached {
            *self.visited.entry(*state) = self.traversal;
        }
        let (mut place, mut returns) = (0, false);
        while let Some(&state) = reached.get(place) {
            place += 1;
            seen.join(&self.seen_in.allowed(state));
            for one in self.cas.list(state) {
                seen.join(&one.slots);
                returns |= one.to == reached[0];
                if std::mem::replace(self.visited.entry(one.to), self.traversal) != self.traversal {
                    reached.push(one.to);
                }
            }
        }
        returns
    }

    /// Removes an operation that has returned, and frees its slot.
    fn close(&mut self, cls: usize, slot: u32) {
        let (at, to) = (self.problem.at[cls], self.problem.to[cls]);
        self.free_slots.push(slot);
        match self.problem.kinds[cls] {
            Kind::Write => {
                self.seen_in.remove(Kind::Read, to, slot);
                *self.writes.entry(to) -= 1;
                if self.writes.get(to) == Some(&0) {
                    self.written.retain(|state| *state != to);
                }
            }
            Kind::Cas => {
                let cas = self.cas.entry(at);
                for one in cas.iter_mut().filter(|one| one.to == to) {
                    one.open -= 1;
                    one.slots.unset(slot);
                }
                cas.retain(|one| one.open > 0);
            }
            kind => self.seen_in.remove(kind, at, slot),
        }
    }

    /// Makes `kept` the current configurations. Drops those whose set is contained in another one
    /// of the same state.
    fn settle(&mut self, slot: u32, context: &mut Context) -> PyResult<()> {
        let few = self.kept.len() <= 8;
        self.index.clear();
        for (state, mut seen) in self.kept.drain(..) {
            seen.unset(slot);
            let contains = |one: &(u32, M)| one.0 == state && !seen.exceeds(&one.1);
            if few {
                if self.configs.iter().any(contains) {
                    continue;
                }
                self.configs.retain(|one| one.0 != state || one.1.exceeds(&seen));
                self.configs.push((state, seen));
                continue;
            }
            let places = self.index.entry(state).or_default();
            context.clock.tick(places.len() + 1)?;
            if places.iter().any(|place| contains(&self.configs[*place])) {
                continue;
            }
            // This set replaces the first one that it contains. Further ones stay, which is
            // harmless.
            match places.iter().find(|place| !self.configs[**place].1.exceeds(&seen)) {
                Some(place) => self.configs[*place].1 = seen,
                None => {
                    places.push(self.configs.len());
                    self.configs.push((state, seen));
                }
            }
        }
        Ok(())
    }
}

/// The sets that no other set contains.
fn maximal<M: Mask>(sets: Vec<M>) -> Vec<M> {
    let mut kept: Vec<M> = Vec::new();
    for one in sets {
        if kept.iter().any(|other| !one.exceeds(other)) {
            continue;
        }
        kept.retain(|other| other.exceeds(&one));
        kept.push(one);
    }
    kept
}
