//! Monitors that decide one prefix of a history at a time.
//!
//! `harness.checker.search.monitors` has the same ones, and explains why they are correct.
//!
//! A time is twice the position of an event. So the odd times are the moments between two events.

pub mod queues;
pub mod sets;

use crate::problem::{Context, Kind, NONE, Problem, Solved};
use pyo3::PyResult;

/// The time of a call or a return that is not in the prefix.
const NEVER: u32 = u32::MAX;

/// When an operation takes effect, its rank among those with the same time, and the operation.
type Point = (u32, u32, u32);

/// Returns the points of a legal order of a prefix, unsorted.
pub type Monitor = Box<dyn Fn(&Prefix) -> Result<Vec<Point>, Hint>>;

/// There is no legal order, probably because of the return at this time. `NEVER` if the monitor has
/// no such guess. A wrong hint only costs time.
type Hint = u32;

/// The bisection follows at most this number of hints.
const HINTS: usize = 6;

/// The first events of a history. Operations are numbered in order of call.
pub struct Prefix<'a> {
    events: &'a [u32],
    /// The positions of the calls in the prefix, and of the returns in the whole history.
    calls: &'a [u32],
    ends: &'a [u32],
}

impl Prefix<'_> {
    fn operations(&self) -> std::ops::Range<u32> {
        0..self.calls.len() as u32
    }

    /// The time, the operation, and whether it is the return, for each event.
    fn events(&self) -> impl Iterator<Item = (u32, u32, bool)> + '_ {
        self.events.iter().enumerate().map(|(at, it)| (2 * at as u32, it >> 1, it & 1 != 0))
    }

    /// The time of a call. The operation may be `NONE`.
    fn call(&self, operation: u32) -> u32 {
        self.calls.get(operation as usize).map_or(NEVER, |at| 2 * at)
    }

    /// The time of a return. The operation may be `NONE`.
    fn end(&self, operation: u32) -> u32 {
        let at = *self.ends.get(operation as usize).unwrap_or(&NONE);
        if (at as usize) < self.events.len() { 2 * at } else { NEVER }
    }

    fn returned(&self, operation: u32) -> bool {
        self.end(operation) != NEVER
    }
}

/// A legal order, or else the first return that no legal order passes. Bisection finds this return.
pub fn solve(problem: &Problem, monitor: &Monitor, context: &mut Context) -> PyResult<Solved> {
    let events = &problem.events;
    let positions = || (0..).zip(events);
    let calls: Vec<u32> = positions().filter(|it| it.1 & 1 == 0).map(|it| it.0).collect();
    let (ends, _) = problem.ends();
    let mut decide = |count: usize| -> PyResult<_> {
        context.clock.check_if_due()?;
        let calls = &calls[..calls.partition_point(|at| (*at as usize) < count)];
        Ok(monitor(&Prefix { events: &events[..count], calls, ends: &ends }))
    };
    let visited = calls.len() as u64;
    let mut hint = match decide(events.len())? {
        Ok(mut points) => {
            points.sort_unstable_by_key(|it| {
                u128::from(it.0) << 64 | u128::from(it.1) << 32 | u128::from(it.2)
            });
            return Ok(Solved::legal(points.iter().map(|it| it.2).collect(), visited));
        }
        Err(hint) => hint,
    };
    // An update is allowed in every state, so it can take effect just before it returns.
    let kind = |event: u32| problem.kinds[problem.classes[(event >> 1) as usize] as usize];
    let suspects = positions().filter(|it| it.1 & 1 != 0 && kind(*it.1) != Kind::Update);
    let suspects: Vec<u32> = suspects.map(|it| it.0).collect();
    let (mut low, mut high) = (0, suspects.len() - 1);
    let mut hints = 0..HINTS;
    while low < high {
        let middle = match hint != NEVER && hints.next().is_some() {
            true => suspects.partition_point(|at| 2 * at < hint).clamp(low, high - 1),
            false => (low + high) / 2,
        };
        match decide(suspects[middle] as usize + 1)? {
            Ok(_) => low = middle + 1,
            Err(new) => (high, hint) = (middle, new),
        }
    }
    Ok(Solved::violation(suspects[low], visited))
}
