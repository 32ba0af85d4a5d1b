//! The history of one object, with the facts about its operations that all levels need.

use crate::groups::Groups;
use crate::problem::{Kind, NONE, Problem};
use rustc_hash::FxHashMap;

/// An operation is its position in the problem. The positions are in order of call.
pub struct History {
    pub problem: Problem,
    /// The kind of each operation.
    pub kinds: Vec<Kind>,
    /// The session of each operation. Each process has one session.
    pub sessions: Vec<u32>,
    /// The events of each session.
    pub events: Groups<u32>,
    /// For each operation, the number of calls before its return. `NONE` if it is unanswered.
    pub horizons: Vec<u32>,
    /// Whether each operation is known to be in every legal order.
    pub required: Vec<bool>,
    /// The states that the classes name, and the initial state, are below this number.
    pub states: usize,
    /// Whether there are only reads, writes and compare-and-sets.
    pub is_register: bool,
}

impl History {
    pub fn new(problem: Problem, mut sessions: Vec<u32>) -> Self {
        let mut numbers = FxHashMap::default();
        for process in &mut sessions {
            let next = numbers.len() as u32;
            *process = *numbers.entry(*process).or_insert(next);
        }
        let events = problem.events.iter().map(|event| (sessions[*event as usize >> 1], *event));
        let events = Groups::new(numbers.len(), events);
        let (mut horizons, mut calls) = (vec![NONE; sessions.len()], 0);
        for event in &problem.events {
            horizons[*event as usize >> 1] = if event & 1 == 0 { NONE } else { calls };
            calls += !event & 1;
        }
        let general = |kind: &Kind| matches!(kind, Kind::Query | Kind::Update | Kind::Other);
        let mut history = History {
            required: problem.returned.clone(),
            kinds: problem.classes.iter().map(|cls| problem.kinds[*cls as usize]).collect(),
            states: problem.states(),
            is_register: !problem.kinds.iter().any(general),
            problem,
            sessions,
            events,
            horizons,
        };
        if history.is_register && history.required.contains(&false) {
            history.require_sources();
        }
        history
    }

    /// An unanswered write took effect if its value was observed and has no other source.
    fn require_sources(&mut self) {
        let writers = self.writers();
        for mut operation in self.operations() {
            while let Some(state) = self.reads(operation).filter(|it| *it != self.problem.initial) {
                let &[write] = writers.get(state) else { break };
                if !self.required[operation as usize] || self.required[write as usize] {
                    break;
                }
                (self.required[write as usize], operation) = (true, write);
            }
        }
    }

    /// All operations.
    pub fn operations(&self) -> std::ops::Range<u32> {
        0..self.kinds.len() as u32
    }

    #[inline]
    pub fn kind(&self, operation: u32) -> Kind {
        self.kinds[operation as usize]
    }

    #[inline]
    pub fn returned(&self, operation: u32) -> bool {
        self.problem.returned[operation as usize]
    }

    /// The state that the operation's class calls `at`.
    #[inline]
    pub fn at(&self, operation: u32) -> u32 {
        self.problem.at[self.problem.classes[operation as usize] as usize]
    }

    /// The only state in which a read or a compare-and-set is allowed.
    #[inline]
    pub fn reads(&self, operation: u32) -> Option<u32> {
        matches!(self.kind(operation), Kind::Read | Kind::Cas).then(|| self.at(operation))
    }

    /// The state after a write or a compare-and-set.
    #[inline]
    pub fn writes(&self, operation: u32) -> Option<u32> {
        let to = || self.problem.to[self.problem.classes[operation as usize] as usize];
        matches!(self.kind(operation), Kind::Write | Kind::Cas).then(to)
    }

    /// For each state, the operations that write it.
    pub fn writers(&self) -> Groups<u32> {
        Groups::new(self.states, self.operations().filter_map(|it| Some((self.writes(it)?, it))))
    }
}
