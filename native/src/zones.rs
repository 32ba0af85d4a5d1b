//! The monitor for a register in which every value is written once.
//!
//! `harness/checker/search/monitors/registers.py` explains blocks and their zones. It decides one
//! prefix of the history at a time. This version adds the operations to their blocks in the order
//! of their returns. So a single pass finds the first return that no legal order passes.
//!
//! A time is the position of an event plus one. The initial value is written at time 0.

use crate::problem::{Context, Kind, NONE, Problem, Solved};
use pyo3::PyResult;

/// For each state the only operation that writes it, or `NONE`. None if the history does not meet
/// the monitor's precondition.
pub fn writers(problem: &Problem) -> Option<Vec<u32>> {
    let mut writers = vec![NONE; problem.states()];
    for (operation, &cls) in problem.classes.iter().enumerate() {
        let (at, to) = (problem.at[cls as usize], problem.to[cls as usize]);
        match problem.kinds[cls as usize] {
            Kind::Read => {}
            // The mute state is never observed, so it may be written several times.
            Kind::Write | Kind::Cas if to == problem.mute => {}
            Kind::Write | Kind::Cas if to != problem.initial && to != at => {
                if std::mem::replace(&mut writers[to as usize], operation as u32) != NONE {
                    return None;
                }
            }
            _ => return None,
        }
    }
    Some(writers)
}

/// Decides the problem. None if the history does not meet the precondition.
pub fn decide(problem: &Problem, context: &mut Context) -> PyResult<Option<Solved>> {
    let Some(writers) = writers(problem) else { return Ok(None) };
    let mut zones = Zones::new(problem, writers);
    let visited = problem.classes.len() as u64;
    for (position, event) in problem.events.iter().enumerate() {
        context.clock.tick(1)?;
        let time = position as u32 + 1;
        if event & 1 == 0 {
            zones.calls[(event >> 1) as usize] = time;
        } else if !zones.add(event >> 1, time) {
            return Ok(Some(Solved::violation(position as u32, visited)));
        }
    }
    Ok(Some(Solved::legal(zones.order(), visited)))
}

/// The write of a value and its reads.
#[derive(Clone, Copy)]
struct Cluster {
    /// The index of its block. `NONE` until an operation that has returned needs the value.
    block: u32,
    /// Its last operation so far.
    tail: u32,
    /// The first return in the later clusters of the block, or `NONE`.
    replaced: u32,
}

struct Block {
    /// The first return and the last call.
    first: u32,
    last: u32,
    /// The start of the forward zone that contains `first`, or `NONE`. That zone's block must
    /// follow this one, so no operation of this block may be called later.
    limit: u32,
    /// The first later block whose `first` is not in this block's zone.
    uncovered: u32,
    /// The write with which the block begins.
    head: u32,
}

struct Zones<'a> {
    problem: &'a Problem,
    writers: Vec<u32>,
    /// Operation → the time of its call. `NONE` before the call.
    calls: Vec<u32>,
    /// Operation → the next one in its block. The last entry is for the initial value's write.
    next: Vec<u32>,
    /// State → its cluster.
    clusters: Vec<Cluster>,
    /// In the order of their first returns.
    blocks: Vec<Block>,
    /// Memory that `add` reuses.
    chain: Vec<u32>,
}

impl<'a> Zones<'a> {
    fn new(problem: &'a Problem, writers: Vec<u32>) -> Self {
        let count = problem.classes.len();
        let head = count as u32;
        let mut clusters = vec![Cluster { block: NONE, tail: NONE, replaced: NONE }; writers.len()];
        clusters[problem.initial as usize] = Cluster { block: 0, tail: head, replaced: NONE };
        let blocks = vec![Block { first: 0, last: 0, limit: NONE, uncovered: 1, head }];
        let (calls, next) = (vec![NONE; count], vec![NONE; count + 1]);
        Zones { problem, writers, calls, next, clusters, blocks, chain: Vec::new() }
    }

    /// Handles a return. Returns whether there still is a legal order.
    fn add(&mut self, operation: u32, time: u32) -> bool {
        let problem = self.problem;
        let class = |operation: u32| problem.classes[operation as usize] as usize;
        let to = problem.to[class(operation)];
        if to != NONE && to != problem.mute && self.clusters[to as usize].block != NONE {
            return true; // It was added when its value was observed.
        }
        // Collects the operation and the writes that it needs, back to one that is in a block.
        let (mut needed, mut last) = (operation, 0);
        let block = loop {
            if needed == NONE || self.calls[needed as usize] == NONE {
                return false;
            }
            let (cls, called) = (class(needed), self.calls[needed as usize]);
            last = last.max(called);
            self.chain.push(needed);
            if problem.kinds[cls] == Kind::Write {
                let uncovered = self.blocks.len() as u32 + 1;
                self.blocks.push(Block { first: time, last, limit: NONE, uncovered, head: needed });
                break uncovered - 1;
            }
            let cluster = &mut self.clusters[problem.at[cls] as usize];
            if problem.kinds[cls] == Kind::Cas {
                // A value is replaced only once. This also ends a cycle of compare-and-sets.
                if std::mem::replace(&mut cluster.replaced, time) != NONE {
                    return false;
                }
            } else if cluster.replaced < called {
                return false;
            }
            if cluster.block != NONE {
                break cluster.block;
            }
            needed = self.writers[problem.at[cls] as usize];
        };
        while let Some(one) = self.chain.pop() {
            let cls = class(one);
            if problem.kinds[cls] != Kind::Write {
                let tail = self.clusters[problem.at[cls] as usize].tail as usize;
                self.next[one as usize] = std::mem::replace(&mut self.next[tail], one);
            }
            // A compare-and-set is not the tail of the old value, so further reads precede it.
            if problem.kinds[cls] == Kind::Read {
                self.clusters[problem.at[cls] as usize].tail = one;
            } else if problem.to[cls] != problem.mute {
                let cluster = &mut self.clusters[problem.to[cls] as usize];
                (cluster.block, cluster.tail) = (block, one);
            }
        }
        self.extend(block as usize, last)
    }

    /// Extends the zone of a block to a call. Returns false if two blocks must precede each other.
    ///
    /// Forward zones do not overlap, so the loop visits each block once in the whole history.
    fn extend(&mut self, block: usize, called: u32) -> bool {
        let Block { first, last, limit, mut uncovered, .. } = self.blocks[block];
        while let Some(later) = self.blocks.get_mut(uncovered as usize) {
            if later.first > called {
                break;
            }
            if later.last > first {
                return false;
            }
            later.limit = first;
            uncovered += 1;
        }
        (self.blocks[block].last, self.blocks[block].uncovered) = (last.max(called), uncovered);
        called < limit
    }

    /// The operations of all blocks, sorted by the start of their zones.
    fn order(mut self) -> Vec<u32> {
        self.blocks[0].head = self.next[self.calls.len()];
        self.blocks.sort_unstable_by_key(|block| block.first.min(block.last));
        let mut order = Vec::with_capacity(self.calls.len());
        for block in &self.blocks {
            let mut operation = block.head;
            while operation != NONE {
                order.push(operation);
                operation = self.next[operation as usize];
            }
        }
        order
    }
}
