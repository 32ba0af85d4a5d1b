//! The search of Wing & Gong (1993) with Lowe's cache (2017): depth first over the possible orders.
//!
//! `harness.checker.search.wgl` does the same and explains it. There is one difference: the cache
//! stores a set of operations as a hash, which is the exclusive or of a random number for each
//! operation (Zobrist 1970). The hash has 128 bits, so among a billion sets the probability of a
//! collision is about 10^-21.

use crate::problem::{Context, Problem, Solved};
use pyo3::PyResult;
use rustc_hash::FxHashSet;

/// The search decides after this number of steps whether to give up.
const CHECK_EVERY: u64 = 64;

/// The cache consists of this number of hash tables. Only one of them grows at a time, so the
/// memory grows in small steps. The number is a power of two.
const CACHE_PARTS: usize = 64;
/// A search that gives up within this number of steps has a single table, which is faster to fill.
const FEW_STEPS: u64 = 1 << 16;

/// The events as a doubly linked list. Event i is at place i + 1. Place 0 is the head and the end.
struct Entries {
    next: Vec<u32>,
    before: Vec<u32>,
    /// For each operation the place of its return, or 0.
    returns: Vec<u32>,
}

impl Entries {
    fn new(problem: &Problem) -> Self {
        let count = problem.events.len() as u32 + 1;
        Entries {
            next: (1..count).chain([0]).collect(),
            before: std::iter::once(count - 1).chain(0..count - 1).collect(),
            returns: problem.ends().0.into_iter().map(|end| end.wrapping_add(1)).collect(),
        }
    }

    /// Removes an operation's call, which is at `place`, and its return.
    fn lift(&mut self, place: u32, operation: u32) {
        for one in [place, self.returns[operation as usize]].into_iter().filter(|one| *one != 0) {
            let (before, after) = (self.before[one as usize], self.next[one as usize]);
            self.next[before as usize] = after;
            self.before[after as usize] = before;
        }
    }

    /// Puts them back. Operations must be put back in the reverse order of their removal.
    fn unlift(&mut self, place: u32, operation: u32) {
        for one in [self.returns[operation as usize], place].into_iter().filter(|one| *one != 0) {
            let (before, after) = (self.before[one as usize], self.next[one as usize]);
            self.next[before as usize] = one;
            self.before[after as usize] = one;
        }
    }
}

/// A random number for Zobrist hashes, from two SplitMix64 generators.
/// Each series has its own numbers.
#[inline]
pub fn random(series: u64, number: u32) -> u128 {
    let half = |stream: u64| {
        let seed = stream << 40 | series << 32 | u64::from(number);
        let mut bits = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        bits = (bits ^ bits >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        bits ^ bits >> 31
    };
    u128::from(half(1)) << 64 | u128::from(half(2))
}

/// A step of the current order.
struct Taken {
    /// The place of the operation's call.
    place: u32,
    /// Which of the possible successors was chosen.
    choice: u32,
    /// The state before the step.
    state: u32,
}

/// Searches for a legal order. Gives up after `patience` steps per event that it has reached.
pub fn walk(problem: &Problem, context: &mut Context, patience: u64) -> PyResult<Option<Solved>> {
    context.clock.check_if_due()?;
    let mut entries = Entries::new(problem);
    let is_small = patience.saturating_mul(problem.events.len() as u64) <= FEW_STEPS;
    let parts = if is_small { 1 } else { CACHE_PARTS };
    let mut cache = vec![FxHashSet::default(); parts];
    let mut done = 0u128;
    let mut stack: Vec<Taken> = Vec::new();
    // The last event that blocked an order. If there is no legal order, it is the first event that
    // no order passes.
    let mut blocked = 0;
    let (mut reached, mut steps) = (0, 0u64);
    let (mut state, mut choice) = (problem.initial, 0u32);
    let mut place = entries.next[0];
    while place != 0 {
        steps += 1;
        context.clock.tick(4)?;
        if steps % CHECK_EVERY == 0 {
            let passed = u64::from(reached.max(blocked)) + CHECK_EVERY;
            if steps > patience.saturating_mul(passed) {
                return Ok(None);
            }
        }
        let event = problem.events[place as usize - 1];
        let operation = event >> 1;
        if event & 1 == 0 {
            let next = context.step(problem, state, problem.classes[operation as usize])?;
            let Some(after) = context.successor(next, choice as usize) else {
                (place, choice) = (entries.next[place as usize], 0);
                continue;
            };
            let with = done ^ random(0, operation);
            let key = with ^ random(1, after);
            if !cache[key as usize & (parts - 1)].insert(key) {
                choice += 1;
                continue;
            }
            done = with;
            stack.push(Taken { place, choice, state });
            (state, choice) = (after, 0);
            entries.lift(place, operation);
            reached = reached.max(place);
            place = entries.next[0];
            continue;
        }
        blocked = blocked.max(place - 1);
        let Some(taken) = stack.pop() else {
            return Ok(Some(Solved::violation(blocked, steps)));
        };
        let operation = problem.events[taken.place as usize - 1] >> 1;
        done ^= random(0, operation);
        entries.unlift(taken.place, operation);
        (place, choice, state) = (taken.place, taken.choice + 1, taken.state);
    }
    let order = stack.iter().map(|taken| problem.events[taken.place as usize - 1] >> 1).collect();
    Ok(Some(Solved::legal(order, steps)))
}
