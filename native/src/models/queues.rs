//! FIFO queues and unordered queues that are empty at first.

use super::{Builder, Effect, Model, Object, Posed, no_transitions};
use crate::history::table::Table;
use crate::history::values::{NIL, Value, compared};
use crate::monitors;
use crate::problem::{Kind, NONE};
use hashbrown::HashTable;
use rustc_hash::FxBuildHasher;
use std::hash::BuildHasher;

const EMPTY: u32 = 0;

/// Numbers the contents of a queue. Those of an unordered queue are sorted.
struct Contents {
    in_order: bool,
    /// The elements of all states, one state after the other.
    elements: Vec<Value>,
    /// Where each state starts in `elements`, and where the last one ends.
    starts: Vec<usize>,
    /// Each state except `EMPTY`, with its hash.
    known: HashTable<(u32, u64)>,
}

impl Contents {
    fn new(in_order: bool) -> Self {
        Contents { in_order, elements: Vec::new(), starts: vec![0, 0], known: HashTable::new() }
    }

    fn held(&self, state: u32) -> &[Value] {
        &self.elements[self.starts[state as usize]..self.starts[state as usize + 1]]
    }

    /// The state after a value was inserted at a place. Without one, the element there is removed.
    fn changed(&mut self, state: u32, place: usize, value: Option<Value>) -> u32 {
        let (start, end) = (self.starts[state as usize], self.starts[state as usize + 1]);
        let before = self.elements.len();
        self.elements.extend_from_within(start..start + place);
        self.elements.extend(value);
        self.elements.extend_from_within(start + place + usize::from(value.is_none())..end);
        let new = &self.elements[before..];
        if new.is_empty() {
            return EMPTY;
        }
        let hash = FxBuildHasher.hash_one(new);
        if let Some(&(known, _)) =
            self.known.find(hash, |it| it.1 == hash && self.held(it.0) == new)
        {
            self.elements.truncate(before);
            return known;
        }
        let state = self.starts.len() as u32 - 1;
        self.starts.push(self.elements.len());
        self.known.insert_unique(hash, (state, hash), |it| it.1);
        state
    }

    fn after_enqueue(&mut self, state: u32, value: Value) -> u32 {
        let place = self.held(state).partition_point(|it| self.in_order || *it < value);
        self.changed(state, place, Some(value))
    }

    /// `value` is nil for an unanswered dequeue.
    fn after_dequeue(&mut self, state: u32, value: Value, states: &mut Vec<u32>) {
        if state == EMPTY {
            return states.extend((value == NIL).then_some(EMPTY));
        }
        for place in 0..if self.in_order { 1 } else { self.held(state).len() } {
            let held = self.held(state);
            let is_repeated = place > 0 && held[place - 1] == held[place];
            if !is_repeated && (value == NIL || held[place] == value) {
                states.push(self.changed(state, place, None));
            }
        }
    }
}

pub fn pose(model: &Model, table: &Table, rows: &[u32]) -> Option<Posed> {
    let mut builder = Builder::new(table, rows.len());
    for row in rows {
        let (value, result) = (table.value[*row as usize], table.result[*row as usize]);
        let shape = match model.effect(table, *row) {
            Effect::Nothing => continue,
            // An element nil could not be told from an empty queue.
            Effect::Add if value != NIL => (Kind::Update, compared(value), NONE),
            Effect::Dequeue if result == NIL => (Kind::Read, EMPTY, NONE),
            Effect::Dequeue => (Kind::Other, compared(result), NONE),
            Effect::UnansweredDequeue => (Kind::Other, NIL, NONE),
            _ => return None,
        };
        builder.add(*row, shape);
    }
    let (values, in_order) = (builder.operands(), model.object == Object::FifoQueue);
    let mut posed = builder.finish(EMPTY, NONE, !in_order, no_transitions());
    posed.monitor = monitors::queues::monitor(&posed.problem, &values, in_order);
    if posed.monitor.is_none() {
        let (kinds, mut contents) = (posed.problem.kinds.clone(), Contents::new(in_order));
        posed.transitions = Box::new(move |state, class, after| {
            let value = values[class as usize];
            match kinds[class as usize] {
                Kind::Update => after.push(contents.after_enqueue(state, value)),
                Kind::Read => after.extend((state == EMPTY).then_some(EMPTY)),
                _ => contents.after_dequeue(state, value, after),
            }
            Ok(())
        });
    }
    Some(posed)
}
