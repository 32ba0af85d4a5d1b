//! The order between the values of a register that were written once.
//!
//! `harness.checker.levels.version_graph` explains versions. Here a node of the graph is a *chain*:
//! a version and the versions that compare-and-sets put directly after it. The operations of a
//! chain are adjacent in every legal order. Chain 0 begins with the initial value.
//!
//! The graph ignores the reads of other values, and treats a compare-and-set that expects such a
//! value as a write. This only allows more orders, so a cycle still proves a violation.

use super::history::History;
use super::precedences::{Precedences, Rule};
use crate::groups::Groups;
use crate::problem::{Context, Kind, NONE};
use pyo3::PyResult;
use std::collections::VecDeque;

pub struct Versions {
    /// Whether the graph ignores nothing, so that a graph without a cycle proves the level.
    pub is_complete: bool,
    /// For each state, whether it has at most one source: a write, or being the initial state.
    once: Vec<bool>,
    /// The chain of each operation. `NONE` if it is ignored or not required.
    chains: Vec<u32>,
    /// The order within a chain. The reads of a version have the same rank.
    ranks: Vec<u32>,
    /// The operations of each chain.
    members: Groups<u32>,
    /// Operations that contradict each other at every level.
    impossible: Option<Vec<u32>>,
}

impl Versions {
    /// None if the object is not a register, or if it reads only values that were written twice.
    pub fn new(history: &History) -> Option<Self> {
        let writers = history.is_register.then(|| history.writers())?;
        let initial = history.problem.initial;
        let sources = |state| writers.get(state).len() + usize::from(state == initial);
        let once: Vec<bool> = (0..history.states as u32).map(|state| sources(state) <= 1).collect();
        let reads_once = |operation| history.reads(operation).map(|state| once[state as usize]);
        let is_complete = history
            .operations()
            .all(|it| reads_once(it) != Some(false) && history.kind(it) != Kind::ReadOther);
        if !is_complete && !history.operations().any(|it| reads_once(it) == Some(true)) {
            return None;
        }
        let source = |operation| writers.get(history.reads(operation)?).first().copied();
        let required = || history.operations().filter(|it| history.required[*it as usize]);
        let of_kind = |kind| {
            required().filter(move |it| history.kind(*it) == kind && reads_once(*it) == Some(true))
        };
        let heads =
            required().filter(|it| !history.kind(*it).observes() && reads_once(*it) != Some(true));

        let mut impossible = None;
        let mut replaced_by = vec![NONE; history.states];
        for cas in of_kind(Kind::Cas) {
            let rival = std::mem::replace(&mut replaced_by[history.at(cas) as usize], cas);
            if rival != NONE {
                impossible.get_or_insert(vec![rival, cas]);
            }
        }
        let (mut chains, mut ranks) =
            (vec![NONE; history.kinds.len()], vec![0; history.kinds.len()]);
        let mut count = 0;
        for mut write in std::iter::once(replaced_by[initial as usize]).chain(heads) {
            let mut rank = 0;
            while write != NONE {
                rank += 2;
                (chains[write as usize], ranks[write as usize]) = (count, rank);
                write = replaced_by[history.writes(write)? as usize];
            }
            count += 1;
        }
        for read in of_kind(Kind::Read) {
            (chains[read as usize], ranks[read as usize]) = match source(read) {
                Some(write) => (chains[write as usize], ranks[write as usize] + 1),
                None => (if history.at(read) == initial { 0 } else { NONE }, 1),
            };
        }
        // Without a chain, an operation needs a value that no sequence of writes produces.
        let mut observers = of_kind(Kind::Cas).chain(of_kind(Kind::Read));
        let unwritten = observers.find(|it| chains[*it as usize] == NONE).map(|it| vec![it]);
        let members = chains.iter().copied().zip(0..).filter(|(chain, _)| *chain != NONE);
        let members = Groups::new(count as usize, members);
        Some(Versions {
            is_complete,
            once,
            chains,
            ranks,
            members,
            impossible: impossible.or(unwritten),
        })
    }

    /// The operations of a short cycle, if there is one.
    pub fn cycle(
        &self,
        history: &History,
        rules: &[Rule],
        context: &mut Context,
    ) -> PyResult<Option<Vec<u32>>> {
        if self.impossible.is_some() {
            return Ok(self.impossible.clone());
        }
        let precedences = Precedences::new(history, rules, |it| self.chain(it) != NONE as usize);
        let mut waiting = vec![0u32; self.members.len()];
        for first in history.operations() {
            let (one, rank) = (self.chain(first), self.ranks[first as usize]);
            let (mut backwards, mut work) = (None, 1);
            precedences.after(first, |then| {
                let other = self.chain(then);
                if if one == other { rank > self.ranks[then as usize] } else { other == 0 } {
                    backwards = Some(vec![first, then]);
                }
                waiting[other] += u32::from(one != other);
                work += 1;
            });
            if backwards.is_some() {
                return Ok(backwards);
            }
            context.clock.tick(work)?;
        }
        let mut free: Vec<usize> = (0..waiting.len()).filter(|it| waiting[*it] == 0).collect();
        while let Some(one) = free.pop() {
            self.edges(&precedences, one, |other| {
                waiting[other] -= 1;
                if waiting[other] == 0 {
                    free.push(other);
                }
            });
        }
        let start = self.on_cycle(&precedences, &waiting);
        Ok(start.map(|start| self.way_back(history, &precedences, start)))
    }

    #[inline]
    fn chain(&self, operation: u32) -> usize {
        self.chains[operation as usize] as usize
    }

    /// Visits the chains that must come after a chain, once for each pair of operations.
    #[inline]
    fn edges(&self, precedences: &Precedences, one: usize, mut visit: impl FnMut(usize)) {
        for first in self.members.get(one as u32) {
            precedences.after(*first, |then| {
                if self.chain(then) != one {
                    visit(self.chain(then));
                }
            });
        }
    }

    /// The oldest chain of a cycle. `waiting` is not zero for the chains that a topological sort
    /// has left. Each of them follows another one, so going back leads to a cycle.
    fn on_cycle(&self, precedences: &Precedences, waiting: &[u32]) -> Option<usize> {
        let mut chain = waiting.iter().position(|count| *count != 0)?;
        let mut before = vec![NONE; waiting.len()];
        for one in (chain..waiting.len()).rev().filter(|it| waiting[*it] != 0) {
            self.edges(precedences, one, |other| before[other] = one as u32);
        }
        let mut path = Vec::new();
        while before[chain] != NONE {
            path.push(chain);
            chain = std::mem::replace(&mut before[chain], NONE) as usize;
        }
        path.into_iter().skip_while(|it| *it != chain).min()
    }

    /// The operations of the shortest cycle through a chain. The breadth-first search also uses the
    /// pairs that follow from others, because they make the cycle much shorter.
    fn way_back(&self, history: &History, precedences: &Precedences, start: usize) -> Vec<u32> {
        let ends = || precedences.0.iter().map(|pairs| pairs.ends.clone()).collect::<Vec<_>>();
        // For each rule and scope, the operations from this position on were visited.
        let mut visited = ends();
        let mut came = vec![[NONE; 2]; self.members.len()];
        let mut queue = VecDeque::from([start]);
        while let Some(one) = queue.pop_front().filter(|_| came[start][0] == NONE) {
            for first in self.members.get(one as u32) {
                for (pairs, visited) in precedences.0.iter().zip(&mut visited) {
                    let Some((scope, from)) = pairs.following(history, *first) else { continue };
                    for place in from..visited[scope] {
                        let then = pairs.later[place as usize];
                        if self.chain(then) != one && came[self.chain(then)][0] == NONE {
                            came[self.chain(then)] = [*first, then];
                            queue.push_back(self.chain(then));
                        }
                    }
                    visited[scope] = visited[scope].min(from);
                }
            }
            if one == start {
                visited = ends(); // The operations of the start were skipped, but are the goal.
            }
        }
        let (mut cycle, mut chain) = (Vec::new(), start);
        while came[chain][0] != NONE {
            let pair = std::mem::replace(&mut came[chain], [NONE; 2]);
            cycle.extend(pair);
            chain = self.chain(pair[0]);
        }
        cycle
    }

    /// Finds a refused compare-and-set that must be between two operations with the value that it
    /// expected. This is a contradiction if the value was written once. Returns all three.
    pub fn wrongly_refused(
        &self,
        history: &History,
        precedences: &Precedences,
    ) -> Option<Vec<u32>> {
        // For each refused compare-and-set, an earlier operation of another kind. For each other
        // operation, the operation itself.
        let mut since: Vec<u32> = history.operations().collect();
        let mut found = None;
        for first in history.operations() {
            let earlier = since[first as usize];
            let held = history.writes(earlier).or(history.reads(earlier));
            let refused = history.kind(first) == Kind::ReadOther
                && held == Some(history.at(first))
                && self.once[history.at(first) as usize];
            precedences.after(first, |then| {
                if history.kind(then) == Kind::ReadOther {
                    since[then as usize] = earlier;
                } else if refused && history.returned(then) && history.reads(then) == held {
                    found.get_or_insert(vec![earlier, first, then]);
                }
            });
        }
        found
    }
}
