//! FIFO queues and unordered queues that are empty at first.

use super::{no_transitions, Builder, Effect, Model, Object, Posed};
use crate::history::table::Table;
use crate::history::values::{compared, Value, NIL};
use crate::monitors;
use crate::problem::{Kind, NONE};
use rustc_hash::FxHashMap;
use std::sync::Arc;

const EMPTY: u32 = 0;

/// Numbers the contents of a queue. Those of an unordered queue are sorted.
#[derive(Default)]
struct Contents {
    states: Vec<Arc<[Value]>>,
    known: FxHashMap<Arc<[Value]>, u32>,
    /// Memory that `number` reuses.
    joined: Vec<Value>,
}

impl Contents {
    /// The state that has the elements of these parts.
    fn number(&mut self, parts: &[&[Value]]) -> u32 {
        self.joined.clear();
        parts.iter().for_each(|it| self.joined.extend_from_slice(it));
        self.known.get(&self.joined[..]).copied().unwrap_or_else(|| {
            let (state, elements) = (self.states.len() as u32, Arc::from(&self.joined[..]));
            self.states.push(Arc::clone(&elements));
            self.known.insert(elements, state);
            state
        })
    }

    fn after_enqueue(&mut self, state: u32, value: Value, in_order: bool) -> Vec<u32> {
        let held = self.states[state as usize].clone();
        let place = if in_order { held.len() } else { held.partition_point(|it| *it < value) };
        vec![self.number(&[&held[..place], &[value], &held[place..]])]
    }

    /// `value` is nil for an unanswered dequeue.
    fn after_dequeue(&mut self, state: u32, value: Value, in_order: bool) -> Vec<u32> {
        if state == EMPTY && value == NIL {
            return vec![EMPTY];
        }
        let held = self.states[state as usize].clone();
        (0..if in_order { held.len().min(1) } else { held.len() })
            .filter(|at| value == NIL || held[*at] == value)
            .filter(|at| *at == 0 || held[at - 1] != held[*at])
            .map(|at| self.number(&[&held[..at], &held[at + 1..]]))
            .collect()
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
        let (kinds, mut contents) = (posed.problem.kinds.clone(), Contents::default());
        contents.number(&[]);
        posed.transitions = Box::new(move |state, class| {
            let value = values[class as usize];
            Ok(match kinds[class as usize] {
                Kind::Update => contents.after_enqueue(state, value, in_order),
                Kind::Read => Vec::from_iter((state == EMPTY).then_some(EMPTY)),
                _ => contents.after_dequeue(state, value, in_order),
            })
        });
    }
    Some(posed)
}
