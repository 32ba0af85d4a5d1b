//! Quickly finds a legal order for an easy window of a register's history.
//!
//! It takes the steps of the antichain search (`harness/checker/search/antichain.py` has the
//! numbered rules), but follows only the most promising configuration, and backtracks if that one
//! fails. It may miss an order, so it never reports a violation.

use crate::problem::{Context, Kind, NONE, Problem};
use crate::steps::Step;
use crate::witness;
use pyo3::PyResult;

/// The search gives up after this number of failed configurations without passing a new return.
const PATIENCE: usize = 512;
/// The cache of failed configurations has 2 to the power of this number of entries.
const CACHE_BITS: u32 = 10;

/// A configuration before the event at a position. The masks have a bit for each slot.
#[derive(Clone, Copy)]
struct Config {
    position: u32,
    state: u32,
    /// The open operations that are not linearized yet, and those of them that are free (rule 2).
    unused: u64,
    free: u64,
}

impl Config {
    fn hash(&self) -> u64 {
        let words =
            [u64::from(self.position) << 32 | u64::from(self.state), self.unused, self.free];
        let mix = |hash: u64, word: u64| {
            (hash.rotate_left(29) ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15)
        };
        words.into_iter().fold(0, mix)
    }
}

/// A configuration in which the returning operation is not linearized yet.
struct Choice {
    config: Config,
    /// The slots whose steps were tried, and whether absorbing the returning write was tried.
    tried: u64,
    absorbed: bool,
    /// The number of steps that led here.
    steps: usize,
}

/// The open operations at a position, unanswered ones included. Each has one of 64 slots.
struct Open<'a> {
    problem: &'a Problem,
    ends: &'a [u32],
    position: u32,
    all: u64,
    /// Operation → its slot, and slot → its operation.
    slots: Vec<u8>,
    operations: [u32; 64],
    /// Kind → its slots.
    kinds: [u64; 8],
    /// State → the slots with this state in `at` or `to`. The last entry is for `NONE`.
    at: Vec<u64>,
    to: Vec<u64>,
}

/// A legal order. If the search gives up, the inner error is the position of the latest return
/// that it has reached, or 0. All operations must be reads, writes or compare-and-set.
pub fn order(problem: &Problem, context: &mut Context) -> PyResult<Result<Vec<u32>, u32>> {
    context.clock.tick(problem.events.len())?;
    let (ends, _) = problem.ends();
    let mut reached = 0;
    let Some(steps) = steps(problem, &ends, &mut reached) else { return Ok(Err(reached)) };
    witness::linearization(problem, context, &steps, &ends).map(Ok)
}

fn steps(problem: &Problem, ends: &[u32], reached: &mut u32) -> Option<Vec<Step>> {
    let mut open = Open::new(problem, ends);
    let mut steps = Vec::with_capacity(ends.len());
    let mut choices = Vec::with_capacity(ends.len());
    // Only hashes are stored. A collision makes the search miss an order, which it may do.
    let mut failed = [0; 1 << CACHE_BITS];
    let entry = |hash: u64| (hash >> (u64::BITS - CACHE_BITS)) as usize;
    let mut patience = PATIENCE;
    let mut config = Config { position: 0, state: problem.initial, unused: 0, free: 0 };
    loop {
        open.advance(&mut config)?;
        if config.position as usize == problem.events.len() {
            return Some(steps);
        }
        if config.position > *reached {
            (*reached, patience) = (config.position, PATIENCE);
        }
        if failed[entry(config.hash())] != config.hash() {
            choices.push(Choice { config, tried: 0, absorbed: false, steps: steps.len() });
        }
        config = loop {
            let choice = choices.last_mut()?;
            open.rewind(choice.config.position);
            steps.truncate(choice.steps);
            if let Some(next) = open.choose(choice, &mut steps) {
                break next;
            }
            failed[entry(choice.config.hash())] = choice.config.hash();
            patience = patience.checked_sub(1)?;
            choices.pop();
        };
    }
}

impl<'a> Open<'a> {
    fn new(problem: &'a Problem, ends: &'a [u32]) -> Self {
        let (slots, at) = (vec![0; ends.len()], vec![0; problem.states() + 1]);
        let (operations, kinds, to) = ([0; 64], [0; 8], at.clone());
        Open { problem, ends, position: 0, all: 0, slots, operations, kinds, at, to }
    }

    /// Adds an operation if it is not open, and removes it if it is.
    #[inline(always)]
    fn toggle(&mut self, operation: u32) {
        let (problem, slot) = (self.problem, self.slots[operation as usize]);
        let (cls, none) = (problem.classes[operation as usize] as usize, self.at.len() - 1);
        self.operations[slot as usize] = operation;
        self.all ^= 1 << slot;
        self.kinds[problem.kinds[cls] as usize] ^= 1 << slot;
        self.at[none.min(problem.at[cls] as usize)] ^= 1 << slot;
        self.to[none.min(problem.to[cls] as usize)] ^= 1 << slot;
    }

    /// Moves to the next return of an unused operation, or to the end. None if the slots run out.
    fn advance(&mut self, config: &mut Config) -> Option<()> {
        while let Some(event) = self.problem.events.get(self.position as usize) {
            let slot = &mut self.slots[(event >> 1) as usize];
            if event & 1 == 0 {
                *slot = self.all.trailing_ones() as u8;
                config.unused |= 1u64.checked_shl(u32::from(*slot))?;
            } else if config.unused >> *slot & 1 != 0 {
                break;
            }
            self.toggle(event >> 1);
            config.unused &= !self.allowed(config.state);
            self.position += 1;
        }
        config.position = self.position;
        Some(())
    }

    fn rewind(&mut self, position: u32) {
        while self.position > position {
            self.position -= 1;
            self.toggle(self.problem.events[self.position as usize] >> 1);
        }
    }

    /// The observers that a state allows.
    #[inline(always)]
    fn allowed(&self, state: u32) -> u64 {
        let at = self.at[state as usize];
        self.kinds[Kind::Read as usize] & at | self.kinds[Kind::ReadOther as usize] & !at
    }

    /// Whether an unused operation can use a state (rule 5).
    fn is_wanted(&self, state: u32, unused: u64) -> bool {
        let cas = self.kinds[Kind::Cas as usize] & self.at[state as usize];
        (self.allowed(state) | cas) & unused != 0
    }

    /// The configuration after the most promising step that was not tried yet. Records the step.
    fn choose(&self, choice: &mut Choice, steps: &mut Vec<Step>) -> Option<Config> {
        let (problem, config) = (self.problem, choice.config);
        let Config { position, state, unused, free } = config;
        let returning = (problem.events[position as usize] >> 1) as usize;
        let (cls, bit) = (problem.classes[returning] as usize, 1 << self.slots[returning]);
        if free & bit != 0
            && !choice.absorbed
            && (choice.tried != 0 || !self.is_wanted(problem.to[cls], unused))
        {
            choice.absorbed = true;
            return Some(Config { unused: unused & !bit, free: free & !bit, ..config });
        }
        let writes = self.kinds[Kind::Write as usize] & unused;
        let cas = self.kinds[Kind::Cas as usize] & self.at[state as usize] & unused;
        // The steps that linearize the returning operation, or lead to the state that it needs.
        let direct = match problem.kinds[cls] {
            _ if (writes | cas) & bit != 0 => bit,
            Kind::ReadOther => !self.to[state as usize],
            _ => self.to[problem.at[cls] as usize],
        };
        loop {
            let left = (writes | cas) & !choice.tried;
            let slot =
                self.first_to_return(if left & direct != 0 { left & direct } else { left })?;
            let (operation, bit) = (self.operations[slot], 1 << slot);
            let after = problem.to[problem.classes[operation as usize] as usize];
            let is_write = writes & bit != 0;
            // Rule 3: the other operations with the same effect are not tried.
            choice.tried |= self.to[after as usize] & if is_write { writes } else { cas };
            if is_write && direct & bit == 0 && !self.is_wanted(after, unused) {
                continue;
            }
            steps.push(Step { earlier: NONE, position, operation: operation as i32, after });
            let unused = unused & !bit & !self.allowed(after);
            let free = if is_write { writes & !bit } else { free };
            return Some(Config { position, state: after, unused, free });
        }
    }

    fn first_to_return(&self, slots: u64) -> Option<usize> {
        let rests = std::iter::successors(Some(slots), |rest| Some(rest & rest.wrapping_sub(1)));
        let slots = rests.take_while(|rest| *rest != 0).map(|rest| rest.trailing_zeros() as usize);
        slots.min_by_key(|slot| self.ends[self.operations[*slot] as usize])
    }
}
