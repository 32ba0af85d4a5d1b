//! A depth-first search for a legal order that keeps the precedences of a level.
//!
//! `harness.checker.levels.search` explains the rules that make the search shorter. Most histories
//! are almost linearizable, so this search first tries the choices that keep the order close to
//! real time. It serves the operation that returned first, if necessary with a write of the value
//! that this operation needs.
//!
//! A wrong choice often shows only much later. So if the search makes no progress, it *jumps* back
//! and tries the next candidate of an earlier choice. It returns to the skipped orders later.

use super::Answer;
use super::history::History;
use super::order::{Index, Order, Role};
use super::precedences::Precedences;
use crate::problem::Context;
use crate::wgl::random;
use pyo3::PyResult;
use rustc_hash::FxHashSet;

/// If there is no legal order, the search names this many operations before and after the end of
/// the longest order.
const NEAR: usize = 12;

/// The search jumps after this many dead ends without progress. Each dead end is visited only once,
/// so the search ends.
const DEAD_ENDS: u64 = 64;

/// The number of choices that the shortest jump undoes. A jump that is twice as long is half as
/// frequent.
const JUMP: usize = 4;

/// A limited search may make this many steps for each operation of its longest order.
const STEPS_PER_OPERATION: u64 = 16;

/// A point of the order at which the search chooses an operation that changes the state.
#[derive(Clone, Copy, Default)]
struct Choice {
    /// The length of the order, and the state after it.
    length: u32,
    state: u32,
    /// The next candidate: a position in `Index::by_role`, or the number of operations plus a
    /// position in `Index::by_return`.
    cursor: u32,
    /// The next successor state of this candidate.
    successor: u32,
    /// Whether a jump left one of the candidates unfinished, so that it must be tried again.
    unfinished: bool,
}

struct Search<'a> {
    history: &'a History,
    index: &'a Index,
    context: &'a mut Context,
    order: Order<'a>,
    steps: u64,
}

/// Searches for a legal order. Gives up after `patience` steps without a longer order, or if it is
/// that many steps behind `STEPS_PER_OPERATION`.
pub fn search(
    history: &History,
    index: &Index,
    precedences: &Precedences,
    context: &mut Context,
    patience: u64,
) -> PyResult<Answer> {
    let order = Order::new(history, index, precedences);
    Search { history, index, context, order, steps: 0 }.run(patience)
}

impl Search<'_> {
    fn run(&mut self, patience: u64) -> PyResult<Answer> {
        let initial = self.history.problem.initial;
        let unwritten = |it: &u32| *it != initial && self.order.lacks(*it);
        if let Some(state) = (0..self.history.states as u32).find(unwritten) {
            return Ok(Answer::Violated(self.unserved(state)));
        }
        // The hashes of the orders, each with its state, that cannot be completed.
        let mut failed = FxHashSet::default();
        // The longest order, the steps until it was found, and the dead ends since then.
        let (mut longest, mut found_at, mut dead_ends) = (0, 0, 0);
        let mut near = Vec::new();
        let mut stack = vec![self.observe(initial)?];
        while self.order.missing > 0 {
            let Some(choice) = stack.last_mut() else {
                return Ok(Answer::Violated(self.suspects(near)));
            };
            if choice.length > longest {
                (longest, found_at, dead_ends) = (choice.length, self.steps, 0);
            }
            if self.steps - found_at.min(STEPS_PER_OPERATION * u64::from(longest)) > patience {
                return Ok(Answer::Unknown);
            }
            self.order.truncate(choice.length as usize);
            if let Some((operation, after)) = self.choose(choice)? {
                self.order.push(operation);
                if after == choice.state || !self.order.lacks(choice.state) {
                    let next = self.observe(after)?;
                    if !failed.contains(&(self.order.hash ^ random(2, after))) {
                        stack.push(next);
                    }
                }
            } else if std::mem::take(&mut choice.unfinished) {
                choice.cursor = 0;
            } else {
                if dead_ends == 0 {
                    self.describe_end(choice.state, &mut near);
                }
                failed.insert(self.order.hash ^ random(2, choice.state));
                stack.pop();
                dead_ends += 1;
                if dead_ends % DEAD_ENDS == 0 && !stack.is_empty() {
                    let undone = JUMP << (dead_ends / DEAD_ENDS).trailing_zeros();
                    let last = (stack.len() - 1).saturating_sub(undone);
                    stack.truncate(last + 1);
                    stack[last].unfinished = true;
                }
            }
        }
        Ok(Answer::Satisfied)
    }

    #[inline]
    fn step(&mut self) -> PyResult<()> {
        self.steps += 1;
        self.context.clock.tick(8)
    }

    /// The successor with this number, if the operation is allowed in the state.
    #[inline]
    fn successor(&mut self, state: u32, operation: u32, number: u32) -> PyResult<Option<u32>> {
        let problem = &self.history.problem;
        let next = self.context.step(problem, state, problem.classes[operation as usize])?;
        Ok(self.context.successor(next, number as usize))
    }

    /// Appends all operations that only observe the state and are allowed in it.
    fn observe(&mut self, state: u32) -> PyResult<Choice> {
        let [below, above] = self.index.refused_in(state);
        let (reads, queries) =
            (self.index.range(Role::Read, state), self.index.range(Role::Other, 0));
        loop {
            let length = self.order.operations.len();
            for range in [&reads, &below, &above, &queries] {
                let mut from = range.start;
                while let Some(place) = self.order.ready_by_role.first(from..range.end) {
                    let operation = self.index.by_role.items[place];
                    if self.successor(state, operation, 0)?.is_some() {
                        self.order.push(operation);
                    }
                    self.step()?;
                    from = place + 1;
                }
            }
            if length == self.order.operations.len() {
                return Ok(Choice { length: length as u32, state, ..Choice::default() });
            }
        }
    }

    /// The next operation to try, and the state after it. None if all were tried.
    fn choose(&mut self, choice: &mut Choice) -> PyResult<Option<(u32, u32)>> {
        let (state, count) = (choice.state, self.history.kinds.len());
        // If the state must not be lost, only a compare-and-set may replace it.
        let needed = self.order.lacks(state);
        let cas = self.index.range(Role::Cas, state);
        loop {
            self.step()?;
            let cursor = choice.cursor as usize;
            let (place, candidate) = if cursor < count {
                let Some(place) = self.order.ready_by_role.first(cursor.max(cas.start)..cas.end)
                else {
                    choice.cursor = count as u32;
                    continue;
                };
                let cas = self.index.by_role.items[place];
                (place, Some(cas).filter(|it| needed || self.history.returned(*it)))
            } else {
                let place = self.order.ready_by_return.first(cursor - count..count);
                let Some(place) = place.filter(|_| !needed) else { return Ok(None) };
                (count + place, self.serving(self.index.by_return[place], state))
            };
            if let Some(operation) = candidate
                && let Some(after) = self.successor(state, operation, choice.successor)?
            {
                (choice.cursor, choice.successor) = (place as u32, choice.successor + 1);
                return Ok(Some((operation, after)));
            }
            (choice.cursor, choice.successor) = (place as u32 + 1, 0);
        }
    }

    /// The operation to try for a ready operation: itself, or a write of the value that it needs.
    fn serving(&self, operation: u32, state: u32) -> Option<u32> {
        let history = self.history;
        if !history.returned(operation) {
            return self.is_useful(operation, state).then_some(operation);
        }
        match history.reads(operation) {
            Some(at) if at == state => None, // The compare-and-sets were tried first.
            Some(at) => {
                let ready = |role| self.order.ready(role, at);
                ready(Role::Write).or_else(|| ready(Role::UnansweredWrite))
            }
            None => (!history.kind(operation).observes()).then_some(operation),
        }
    }

    /// Whether to try an unanswered operation. It precedes nothing, so the operation after it is
    /// ready already. If that one does not depend on the new value of a register, the order is also
    /// legal without the unanswered operation.
    fn is_useful(&self, operation: u32, state: u32) -> bool {
        let Some(to) = self.history.writes(operation).filter(|_| self.history.is_register) else {
            return !self.history.kind(operation).observes();
        };
        let enabled = [(Role::Read, to), (Role::Cas, to), (Role::Refused, state)];
        to != state && enabled.iter().any(|(role, at)| self.order.ready(*role, *at).is_some())
    }

    /// Replaces `near` by the last operations of the order, the first ready ones, and the state.
    fn describe_end(&self, state: u32, near: &mut Vec<u32>) {
        let ready = |from| self.order.ready_by_return.first(from..self.history.kinds.len());
        let next = std::iter::successors(ready(0), |place| ready(place + 1));
        near.clear();
        near.extend(self.order.operations.iter().rev().take(NEAR));
        near.extend(next.take(NEAR).map(|place| self.index.by_return[place]));
        near.push(state);
    }

    /// The operations that probably show why the longest order cannot be continued.
    fn suspects(&self, mut near: Vec<u32>) -> Vec<u32> {
        let state = near.pop();
        near.extend(state.into_iter().flat_map(|state| self.unserved(state)));
        near
    }

    /// The last reads and compare-and-sets that need a state.
    fn unserved(&self, state: u32) -> Vec<u32> {
        let all = |role| self.index.by_role.items[self.index.range(role, state)].iter().copied();
        let last = |role| all(role).rev().filter(|it| self.history.returned(*it)).take(2);
        last(Role::Read).chain(last(Role::Cas)).collect()
    }
}
