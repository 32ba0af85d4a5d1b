//! Makes a complete order of the operations from the steps of a search.
//!
//! `harness.checker.search.witness.linearization` does the same, and explains why the order is
//! legal.

use crate::groups::Groups;
use crate::problem::{Context, Kind, Next, Problem};
use crate::steps::Step;
use pyo3::PyResult;
use rustc_hash::FxHashMap;
use std::collections::VecDeque;

/// An order of all operations that returned, and of the unanswered ones among the steps. `ends` is
/// the result of `Problem::ends`.
///
/// It panics if an operation fits nowhere into the order. That would be a defect of the search.
pub fn linearization(
    problem: &Problem,
    context: &mut Context,
    steps: &[Step],
    ends: &[u32],
) -> PyResult<Vec<u32>> {
    // A period is the time between two steps, in which the state does not change. Period p lasts
    // from times[p] to times[p + 1]. A time is the position of an event plus one.
    let times: Vec<u32> =
        std::iter::once(0).chain(steps.iter().map(|it| it.position + 1)).collect();
    let state = |period: usize| match period {
        0 => problem.initial,
        _ => steps[period - 1].after,
    };
    let mut waiting: Option<Unanswered> = None;
    let mut done = vec![false; problem.classes.len()];
    // The result, as (rank, operation). Operations of the same rank stay in the order in which they
    // are added.
    let mut order: Vec<(u32, u32)> = Vec::with_capacity(problem.classes.len());
    let mut writes: Vec<usize> = Vec::with_capacity(steps.len());
    for (number, step) in steps.iter().enumerate() {
        let operation = match u32::try_from(step.operation) {
            Ok(operation) => operation,
            Err(_) => {
                let waiting = waiting.get_or_insert_with(|| unanswered(problem));
                let class = waiting.get_mut(&(!step.operation as u32));
                class.and_then(VecDeque::pop_front).expect("a step takes a called operation")
            }
        };
        if problem.kinds[problem.classes[operation as usize] as usize] == Kind::Write {
            writes.push(number + 1);
        }
        done[operation as usize] = true;
        order.push((Place::Step.rank(number + 1), operation));
    }
    // The first period and the first write that the current operation can use. Operations come in
    // the order of their calls, so neither ever decreases.
    let (mut first, mut next_write) = (0, 0);
    for (position, event) in problem.events.iter().enumerate() {
        let operation = (event >> 1) as usize;
        // `|` needs a single branch, which is faster than three that are hard to predict.
        if (event & 1 != 0) | done[operation] | !problem.returned[operation] {
            continue;
        }
        let cls = problem.classes[operation];
        let (called, ended) = (position as u32 + 1, ends[operation] + 1);
        if problem.kinds[cls as usize].observes() {
            // Find a period that overlaps with the operation and whose state allows it.
            while times.get(first + 1).is_some_and(|time| *time < called) {
                first += 1;
            }
            let mut period = first;
            while context.step(problem, state(period), cls)? == Next::Refused {
                context.clock.tick(1)?;
                period += 1;
                let overlaps = times.get(period).is_some_and(|time| *time <= ended);
                assert!(overlaps, "steps explain all operations");
            }
            order.push((Place::After.rank(period), operation as u32));
        } else {
            // Find a write during the operation, which overwrites its effect.
            while writes.get(next_write).is_some_and(|period| times[*period] <= called) {
                next_write += 1;
            }
            let period = writes.get(next_write).filter(|period| times[**period] <= ended);
            let period = *period.expect("steps explain all operations");
            order.push((Place::Before.rank(period), operation as u32));
        }
    }
    Ok(Groups::new(Place::After.rank(steps.len()) as usize + 1, order.iter().copied()).items)
}

/// Where an operation is relative to the step with which its period begins.
enum Place {
    Before,
    Step,
    After,
}

impl Place {
    /// A number that sorts by period, and then by place.
    fn rank(self, period: usize) -> u32 {
        3 * period as u32 + self as u32
    }
}

/// Class → its unanswered operations.
type Unanswered = FxHashMap<u32, VecDeque<u32>>;

/// The unanswered operations of each class in the order of their calls.
///
/// The search only counts how many of a class it has used, and never more than were called by then.
/// So each step can use the earliest operation that is left.
fn unanswered(problem: &Problem) -> Unanswered {
    let mut waiting = Unanswered::default();
    for event in &problem.events {
        let operation = (event >> 1) as usize;
        if !problem.returned[operation] {
            waiting.entry(problem.classes[operation]).or_default().push_back(operation as u32);
        }
    }
    waiting
}
