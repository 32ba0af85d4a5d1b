//! The monitor for a set that only grows.
//!
//! `harness/checker/search/monitors/sets.py` explains it. The number of an element is that of the
//! first operation that adds it. A level consists of the reads with the same number of elements.

use super::{Monitor, NEVER, Point, Prefix};
use crate::history::values::{Data, Value, Values};
use crate::number_map::NumberMap;
use crate::problem::{Kind, NONE, Problem};

struct Read {
    operation: u32,
    /// Without repetitions. None if it has a value that was never added.
    elements: Option<Vec<u32>>,
}

/// `operands` has the value that each operation adds or reads. None if a read returned no list.
pub fn monitor(problem: &Problem, operands: &[Value], values: &Values) -> Option<Monitor> {
    let is_add = |it: &u32| problem.kinds[problem.classes[*it as usize] as usize] == Kind::Update;
    let (adds, reads): (Vec<u32>, Vec<u32>) = (0..operands.len() as u32).partition(is_add);
    let mut known = NumberMap::new(adds.len(), NONE);
    let add = |it: u32| {
        let first = known.get_mut(operands[it as usize]);
        *first = it.min(*first);
        (it, *first)
    };
    let adds: Vec<(u32, u32)> = adds.into_iter().map(add).collect();
    // Element → the latest read that has it.
    let mut readers = vec![NONE; operands.len()];
    let read = |operation: u32| {
        let items = match values.get(operands[operation as usize]) {
            Data::Nil => &[],
            Data::List(items) => items,
            _ => return None,
        };
        let mut elements: Option<Vec<u32>> =
            items.iter().map(|it| Some(known.get(*it)).filter(|it| *it != NONE)).collect();
        if let Some(elements) = &mut elements {
            elements
                .retain(|it| std::mem::replace(&mut readers[*it as usize], operation) != operation);
        }
        Some(Read { operation, elements })
    };
    let mut reads: Vec<Read> = reads.into_iter().map(read).collect::<Option<_>>()?;
    reads.sort_by_key(Read::size);
    Some(Box::new(move |prefix| decide(prefix, &adds, &reads).ok_or(NEVER)))
}

impl Read {
    fn size(&self) -> Option<usize> {
        self.elements.as_ref().map(Vec::len)
    }
}

/// `adds` has each add with its element. `reads` are sorted by size.
fn decide(prefix: &Prefix, adds: &[(u32, u32)], reads: &[Read]) -> Option<Vec<Point>> {
    let mut points = Vec::with_capacity(prefix.calls.len());
    // Element → the first level that has it.
    let mut levels = vec![NONE; prefix.calls.len()];
    // Level → the time at which all reads of the earlier levels have taken effect.
    let mut starts = vec![0];
    let (mut size, mut time) = (0, 0);
    for group in reads.chunk_by(|one, other| one.size() == other.size()) {
        let (level, mut complete) = (starts.len() as u32 - 1, time);
        for read in group.iter().filter(|it| prefix.returned(it.operation)) {
            for element in read.elements.as_ref()? {
                let first = levels.get_mut(*element as usize)?;
                if *first == NONE {
                    (*first, size) = (level, size + 1);
                    complete = complete.max(prefix.call(*element));
                }
            }
            if read.size() != Some(size) {
                return None; // It lacks an element of a read that is not larger.
            }
            let at = complete.max(prefix.call(read.operation));
            points.push((at, 2 * level + 1, read.operation));
            time = time.max(at);
        }
        starts.push(time);
    }
    for &(add, element) in adds.iter().take_while(|it| prefix.operations().contains(&it.0)) {
        let level = levels[element as usize];
        if prefix.returned(add) || (add == element && level != NONE) {
            let level = level.min(starts.len() as u32 - 1);
            points.push((prefix.call(add).max(starts[level as usize]), 2 * level, add));
        }
    }
    points.iter().all(|it| it.0 < prefix.end(it.2)).then_some(points)
}
