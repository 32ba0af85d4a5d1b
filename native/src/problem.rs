//! The problem as `harness.checker.search.problem` defines it, its transition table, and the
//! functions that a search calls back.

use pyo3::prelude::*;
use rustc_hash::FxHashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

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
#[derive(Clone)]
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
    pub order: Option<Vec<u32>>,
    pub dead: Option<u32>,
    pub visited: u64,
    pub widest: usize,
    /// Whether no order passes `dead` from any other initial state either. False if not known.
    pub for_any_initial: bool,
}

impl Solved {
    pub fn legal(order: Vec<u32>, visited: u64) -> Self {
        Solved { order: Some(order), dead: None, visited, widest: 1, for_any_initial: false }
    }

    pub fn violation(dead: u32, visited: u64) -> Self {
        Solved { order: None, dead: Some(dead), visited, widest: 1, for_any_initial: false }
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

/// How much work is done between two readings of the clock. A unit is about a comparison of two
/// configurations.
const TICKS: u32 = 16_384;
/// The time between two checks of the budget. A check takes Python's global lock.
pub const CHECK_EVERY: Duration = Duration::from_millis(4);

/// Gets the state before an action and its class. Appends the states after it to a vector.
pub type Transitions = Box<dyn FnMut(u32, u32, &mut Vec<u32>) -> PyResult<()> + Send + Sync>;
/// Returns an error if the search has to stop.
pub type Budget = Box<dyn Fn() -> PyResult<()> + Send + Sync>;

/// Transitions that a Python function computes. They take Python's global lock.
pub fn python_transitions(table: Py<PyAny>) -> Transitions {
    Box::new(move |state, cls, after| {
        let states: Vec<u32> = Python::attach(|py| table.bind(py).call1((state, cls))?.extract())?;
        after.extend(states);
        Ok(())
    })
}

/// A budget that handles signals, and calls a Python function. It takes Python's global lock.
pub fn python_budget(check: Arc<Py<PyAny>>) -> Budget {
    Box::new(move || {
        Python::attach(|py| {
            py.check_signals()?;
            check.bind(py).call0().map(drop)
        })
    })
}

/// What all methods of a search share: the transition table, filled on demand, and the time of the
/// last check of the budget.
pub struct Context {
    transitions: Transitions,
    budget: Budget,
    classes: usize,
    /// Where the row of each state starts in `dense`, plus one. 0 if it has none yet.
    rows: Vec<usize>,
    dense: Vec<Option<Next>>,
    sparse: FxHashMap<(u32, u32), Next>,
    /// The successors of all entries with several: their number, followed by the states.
    many: Vec<u32>,
    work: u32,
    checked: Instant,
}

impl Context {
    /// A context that calls Python for the transitions and for the budget.
    pub fn new(table: Py<PyAny>, check_budget: Py<PyAny>, classes: usize) -> Self {
        Context::with(python_transitions(table), python_budget(Arc::new(check_budget)), classes)
    }

    pub fn with(transitions: Transitions, budget: Budget, classes: usize) -> Self {
        Context {
            transitions,
            budget,
            classes,
            rows: Vec::new(),
            dense: Vec::new(),
            sparse: FxHashMap::default(),
            many: Vec::new(),
            work: 0,
            checked: Instant::now(),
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
            let row = self.rows.get(state as usize).and_then(|it| it.checked_sub(1));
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
            if self.rows.len() <= state as usize {
                self.rows.resize(state as usize + 32, 0);
            }
            let row = &mut self.rows[state as usize];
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

    /// Counts work, and checks the budget if it is time to.
    #[inline(always)]
    pub fn tick(&mut self, work: u32) -> PyResult<()> {
        self.work += work;
        if self.work < TICKS {
            return Ok(());
        }
        self.work = 0;
        self.check_if_due()
    }

    /// Checks the budget if the last check is long enough ago. Every method calls it at its
    /// beginning.
    #[inline]
    pub fn check_if_due(&mut self) -> PyResult<()> {
        if self.checked.elapsed() < CHECK_EVERY {
            return Ok(());
        }
        self.check()
    }

    #[cold]
    fn check(&mut self) -> PyResult<()> {
        (self.budget)()?;
        self.checked = Instant::now();
        Ok(())
    }
}
