//! The problem as `harness.checker.search.problem` defines it, its transition table, and the
//! functions that a search calls back.

use crate::clock::Clock;
use crate::number_map::ByState;
use pyo3::prelude::*;
use rustc_hash::FxHashMap;

/// Stands for a state, an event or a step that does not exist.
pub const NONE: u32 = u32::MAX;

/// How the actions of a class treat the state. `harness.checker.model.Kind` has the same
/// kinds with the same numbers, and explains them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Kind {
    Idle,
    Read,
    ReadOther,
    Query,
    Write,
    Update,
    Cas,
    Other,
}

impl Kind {
    /// None if no kind has this number.
    pub fn from_number(number: u8) -> Option<Kind> {
        use Kind::*;
        [Idle, Read, ReadOther, Query, Write, Update, Cas, Other].get(number as usize).copied()
    }

    /// Whether the actions never change the state.
    #[inline(always)]
    pub fn observes(self) -> bool {
        self <= Kind::Query
    }
}

/// A copy of the numbers of `harness.checker.search.problem.Problem`, which explains the fields. A
/// state that does not exist is `NONE`.
#[derive(Clone, Default)]
pub struct Problem {
    pub classes: Vec<u32>,
    pub returned: Vec<bool>,
    pub events: Vec<u32>,
    pub kinds: Vec<Kind>,
    pub at: Vec<u32>,
    pub to: Vec<u32>,
    pub initial: u32,
    pub mute: u32,
    pub commutes: bool,
}

impl Problem {
    /// Why the numbers are not consistent, if they are not. The searches do not check them.
    pub fn inconsistency(&self) -> Option<&'static str> {
        let operations = self.classes.len();
        if self.at.len() != self.kinds.len() || self.to.len() != self.kinds.len() {
            return Some("kinds, at and to have different lengths");
        }
        if self.returned.len() != operations || operations >= 1 << 30 {
            return Some("classes and returned have different lengths, or are too long");
        }
        if self.classes.iter().any(|cls| *cls as usize >= self.kinds.len()) {
            return Some("an operation has an unknown class");
        }
        let mut seen = vec![0u8; operations];
        for event in &self.events {
            let (operation, end) = ((event >> 1) as usize, (event & 1) as u8);
            if operation >= operations || seen[operation] != end {
                return Some("an event is repeated, misplaced or of an unknown operation");
            }
            if end == 1 && !self.returned[operation] {
                return Some("an operation has a return, but returned says that it has none");
            }
            seen[operation] += 1;
        }
        let whole = seen.iter().zip(&self.returned).all(|(count, ends)| *count == 1 + *ends as u8);
        (!whole).then_some("an operation has no call or no return")
    }

    /// For each operation the position of its return (`NONE` without one), and the largest number
    /// of operations with a return that are open at the same time.
    pub fn ends(&self) -> (Vec<u32>, usize) {
        let mut ends = vec![NONE; self.classes.len()];
        let (mut open, mut most) = (0usize, 0);
        for (position, event) in self.events.iter().enumerate() {
            // There is no branch, because the processor cannot predict which events are returns.
            let (operation, is_return) = ((event >> 1) as usize, event & 1);
            ends[operation] = position as u32 | is_return.wrapping_sub(1);
            open = open + usize::from(self.returned[operation]) - 2 * is_return as usize;
            most = most.max(open);
        }
        (ends, most)
    }

    /// Whether there are only reads, writes and compare-and-set, which need no transition table.
    pub fn is_register(&self) -> bool {
        use Kind::{Cas, Read, ReadOther, Write};
        let kind = |cls: &u32| self.kinds[*cls as usize];
        self.classes.iter().all(|cls| matches!(kind(cls), Read | ReadOther | Write | Cas))
    }

    /// The initial state and all states that the classes refer to are smaller than this number.
    pub fn states(&self) -> usize {
        let named = self.at.iter().chain(&self.to).filter(|state| **state != NONE);
        named.fold(self.initial, |most, state| most.max(*state)) as usize + 1
    }

    /// The history before an event. Operations that return later become unanswered.
    pub fn before(&self, position: u32) -> Problem {
        let events = self.events[..position as usize].to_vec();
        let called = events.iter().map(|event| (event >> 1) as usize + 1).max().unwrap_or(0);
        let mut returned = vec![false; called];
        for event in &events {
            returned[(event >> 1) as usize] |= event & 1 != 0;
        }
        Problem { classes: self.classes[..called].to_vec(), returned, events, ..self.clone() }
    }
}

/// The result of a search: `harness.checker.search.problem.Solution` explains the fields.
pub struct Solved {
    /// A legal order, or else the position of a return that no legal order passes.
    pub order: Result<Vec<u32>, u32>,
    pub visited: u64,
    pub widest: usize,
    /// Whether no order passes that return from any other initial state either. False if unknown.
    pub for_any_initial: bool,
}

impl Solved {
    pub fn legal(order: Vec<u32>, visited: u64) -> Self {
        Solved { order: Ok(order), visited, widest: 1, for_any_initial: false }
    }

    pub fn violation(dead: u32, visited: u64) -> Self {
        Solved { order: Err(dead), visited, widest: 1, for_any_initial: false }
    }
}

/// The successors of a state: an entry of the transition table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Next {
    Refused,
    One(u32),
    /// Several successors. `Context::successor` returns them.
    Many(u32),
}

/// The table has a row for each state if there are at most this many classes, else it is a hash
/// table.
const MAX_DENSE_CLASSES: usize = 64;

/// Gets the state before an action and its class. Appends the states after it to a vector.
pub type Transitions = Box<dyn FnMut(u32, u32, &mut Vec<u32>) -> PyResult<()> + Send + Sync>;

/// Transitions that a Python function computes. They take Python's global lock.
pub fn python_transitions(table: Py<PyAny>) -> Transitions {
    Box::new(move |state, cls, after| {
        let states: Vec<u32> = Python::attach(|py| table.bind(py).call1((state, cls))?.extract())?;
        after.extend(states);
        Ok(())
    })
}

/// What all methods of a search share: the transition table, filled on demand, and the clock.
pub struct Context {
    transitions: Transitions,
    pub clock: Clock,
    classes: usize,
    /// Where the row of each state starts in `dense`, plus one. 0 if it has none yet.
    rows: ByState<usize>,
    dense: Vec<Option<Next>>,
    sparse: FxHashMap<(u32, u32), Next>,
    /// The successors of all entries with several: their number, followed by the states.
    many: Vec<u32>,
}

impl Context {
    pub fn new(transitions: Transitions, clock: Clock, problem: &Problem) -> Self {
        Context {
            transitions,
            clock,
            classes: problem.kinds.len(),
            rows: ByState::default(),
            dense: Vec::new(),
            sparse: FxHashMap::default(),
            many: Vec::new(),
        }
    }

    /// The successors of a state. Uses the table only if the class' kind does not determine them.
    #[inline]
    pub fn step(&mut self, problem: &Problem, state: u32, cls: u32) -> PyResult<Next> {
        let at = problem.at[cls as usize];
        let to = problem.to[cls as usize];
        let when = |allowed, after| if allowed { Next::One(after) } else { Next::Refused };
        Ok(match problem.kinds[cls as usize] {
            Kind::Idle => Next::One(state),
            Kind::Read => when(state == at, state),
            Kind::ReadOther => when(state != at, state),
            Kind::Write => Next::One(to),
            Kind::Cas => when(state == at, to),
            Kind::Query | Kind::Update | Kind::Other => return self.next(state, cls),
        })
    }

    /// The successors of a state, from the table. Calls back once for each entry.
    #[inline]
    pub fn next(&mut self, state: u32, cls: u32) -> PyResult<Next> {
        let known = if self.classes <= MAX_DENSE_CLASSES {
            let row = self.rows.get(state).and_then(|it| it.checked_sub(1));
            row.and_then(|row| self.dense[row + cls as usize])
        } else {
            self.sparse.get(&(state, cls)).copied()
        };
        known.map_or_else(|| self.ask(state, cls), Ok)
    }

    #[cold]
    fn ask(&mut self, state: u32, cls: u32) -> PyResult<Next> {
        let place = self.many.len();
        (self.transitions)(state, cls, &mut self.many)?;
        let next = match self.many[place..] {
            [] => Next::Refused,
            [one] => Next::One(one),
            _ => Next::Many(place as u32),
        };
        match next {
            Next::Many(_) => self.many.insert(place, (self.many.len() - place) as u32),
            _ => self.many.truncate(place),
        }
        if self.classes <= MAX_DENSE_CLASSES {
            let row = self.rows.entry(state);
            if *row == 0 {
                *row = self.dense.len() + 1;
                self.dense.resize(self.dense.len() + self.classes, None);
            }
            self.dense[*row - 1 + cls as usize] = Some(next);
        } else {
            self.sparse.insert((state, cls), next);
        }
        Ok(next)
    }

    /// The successor with this number, counted from 0. None after the last one.
    #[inline]
    pub fn successor(&self, next: Next, number: usize) -> Option<u32> {
        match next {
            Next::Refused => None,
            Next::One(after) => (number == 0).then_some(after),
            Next::Many(place) => {
                let place = place as usize;
                let count = self.many[place] as usize;
                (number < count).then(|| self.many[place + 1 + number])
            }
        }
    }
}
