//! Completes a few operations of a register to a part that can be a counterexample.

use super::history::History;
use crate::problem::Kind;
use std::collections::BTreeSet;

/// A larger part is too long to shrink and to show.
const MOST: usize = 5_000;

/// Adds to each operation the last read and the last write before it in its session.
pub fn with_predecessors(history: &History, mut operations: Vec<u32>) -> Vec<u32> {
    for operation in operations.clone() {
        let session = history.events.get(history.sessions[operation as usize]);
        let returns = session.iter().rev().filter(|event| *event & 1 != 0).map(|event| event >> 1);
        let mut earlier = returns.filter(|it| history.horizons[*it as usize] <= operation);
        operations.extend(earlier.clone().find(|it| history.kind(*it) != Kind::Write));
        operations.extend(earlier.find(|it| history.writes(*it).is_some()));
    }
    operations
}

/// Adds the writes that the operations read from. If a value has several writes, it takes the last
/// one that was called before the read returned. The result is sorted, and empty if it is too long.
pub fn with_sources(history: &History, mut queue: Vec<u32>) -> Vec<u32> {
    let writers = history.writers();
    let mut part = BTreeSet::new();
    while let Some(operation) = queue.pop() {
        if let (true, Some(state)) = (part.insert(operation), history.reads(operation)) {
            let writers = writers.get(state);
            let horizon = history.horizons[operation as usize];
            let called = writers.partition_point(|it| *it < horizon);
            queue.extend(writers.get(called.saturating_sub(1)));
        }
        if part.len() > MOST {
            return Vec::new();
        }
    }
    part.into_iter().collect()
}
