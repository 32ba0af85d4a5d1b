//! Objects that grow at their end: lists, and texts in a map.
//!
//! The items of both are bytes here. An element of a list has four, which are its number.

use super::{Builder, Effect, Model, Object, Posed};
use crate::history::objects::ABSENT;
use crate::history::table::Table;
use crate::history::values::{Data, NIL, Value, Values, compared};
use crate::problem::{Kind, NONE};
use rustc_hash::FxHashMap;
use std::collections::hash_map::Entry;
use std::ops::Range;

/// The state for all sequences with which no observed sequence begins.
const UNSEEN: u32 = 0;
const EMPTY: u32 = 1;

/// Numbers the beginnings of the sequences that were observed.
struct Beginnings {
    /// The observed sequences, one after the other.
    bytes: Vec<u8>,
    /// Their places in `bytes`. Sorted, so that those with the same beginning follow each other.
    observed: Vec<Range<usize>>,
    /// For each state, the observed sequences that begin with it, and its length.
    states: Vec<(Range<usize>, usize)>,
    /// The first of these sequences and the length → the state.
    known: FxHashMap<(usize, usize), u32>,
}

impl Beginnings {
    fn new(bytes: Vec<u8>, mut observed: Vec<Range<usize>>) -> Self {
        observed.sort_by_key(|it| &bytes[it.clone()]);
        let mut states = Vec::with_capacity(2 * observed.len());
        states.extend([(0..0, 0), (0..observed.len(), 0)]);
        let known = FxHashMap::with_capacity_and_hasher(2 * observed.len(), Default::default());
        Beginnings { bytes, observed, states, known }
    }

    /// The state after `piece` was appended. Compares only as many bytes as it has.
    fn after(&mut self, state: u32, piece: &[u8]) -> u32 {
        if piece.is_empty() || state == UNSEEN {
            return state;
        }
        let (places, length) = self.states[state as usize].clone();
        let rest = |it: &Range<usize>| &self.bytes[it.start + length..it.end];
        let first =
            places.start + self.observed[places.clone()].partition_point(|it| rest(it) < piece);
        let later = &self.observed[first..places.end];
        if !later.first().is_some_and(|it| rest(it).starts_with(piece)) {
            return UNSEEN;
        }
        *self.known.entry((first, length + piece.len())).or_insert_with(|| {
            let count = later.partition_point(|it| rest(it).starts_with(piece));
            self.states.push((first..first + count, length + piece.len()));
            self.states.len() as u32 - 1
        })
    }
}

/// Adds a whole sequence to `bytes`, and returns its place. None if it is a list instead of a text,
/// or the reverse.
fn whole(values: &Values, value: Value, texts: bool, bytes: &mut Vec<u8>) -> Option<Range<usize>> {
    let start = bytes.len();
    match values.get(value) {
        Data::Nil | Data::Text([]) => {}
        Data::Text(text) if texts => bytes.extend(text),
        Data::List(items) if !texts => bytes.extend(items.iter().flat_map(|it| it.to_ne_bytes())),
        _ => return None,
    }
    Some(start..bytes.len())
}

/// The same for the bytes that an append adds.
fn piece(values: &Values, value: Value, texts: bool, bytes: &mut Vec<u8>) -> Option<Range<usize>> {
    let start = bytes.len();
    match values.get(value) {
        _ if !texts => bytes.extend(compared(value).to_ne_bytes()),
        Data::Text(text) => bytes.extend(text),
        Data::Int(number) => bytes.extend(number.to_string().bytes()),
        _ => return None,
    }
    Some(start..bytes.len())
}

pub fn pose(model: &Model, table: &Table, rows: &[u32]) -> Option<Posed> {
    let (values, is_list) = (&*table.values, model.object == Object::List);
    let mut seen = Vec::with_capacity(rows.len() + 1);
    seen.push(NIL);
    for row in rows {
        match model.effect(table, *row) {
            Effect::Read => seen.push(table.result[*row as usize]),
            Effect::Cas | Effect::RefusedCas => {
                seen.push(values.pair(table.value[*row as usize])?.0)
            }
            _ => {}
        }
    }
    seen.sort_unstable();
    seen.dedup();
    let is_text = |value: &Value| matches!(values.get(*value), Data::Text([_, ..]));
    let texts = !is_list || seen.iter().any(is_text);
    let mut bytes = Vec::with_capacity(64 * seen.len());
    let observed = seen.iter().map(|it| whole(values, *it, texts, &mut bytes));
    let observed = observed.collect::<Option<_>>()?;
    let mut all = Beginnings::new(bytes, observed);
    let mut bytes = Vec::with_capacity(256);
    let mut states = FxHashMap::with_capacity_and_hasher(seen.len(), Default::default());
    let mut state = |value: Value| -> Option<u32> {
        if let Entry::Vacant(entry) = states.entry(value) {
            bytes.clear();
            whole(values, value, texts, &mut bytes)?;
            entry.insert(all.after(EMPTY, &bytes));
        }
        Some(states[&value])
    };
    // The bytes of all appends, and the place of those of each class.
    let mut pieces = Vec::with_capacity(8 * rows.len());
    let mut places = Vec::with_capacity(rows.len().min(64));
    let mut builder = Builder::new(table, rows.len());
    for row in rows {
        let value = table.value[*row as usize];
        let shape = match model.effect(table, *row) {
            Effect::Nothing | Effect::Idle => continue,
            Effect::Read => (Kind::Read, state(table.result[*row as usize])?, NONE),
            Effect::Write if is_list && value == NIL => return None,
            // No read returns a text, so none can see this one.
            Effect::Write if !texts && is_text(&value) => (Kind::Write, NONE, UNSEEN),
            Effect::Write => (Kind::Write, NONE, state(value)?),
            Effect::Delete => (Kind::Write, NONE, state(NIL)?),
            Effect::RefusedCas => (Kind::ReadOther, state(values.pair(value)?.0)?, NONE),
            Effect::Cas => match values.pair(value).map(|(old, new)| (state(old), state(new)))? {
                (old, new) if old == new => (Kind::Read, old?, NONE),
                (old, new) => (Kind::Cas, old?, new?),
            },
            Effect::Add => (Kind::Update, value, NONE),
            _ => return None,
        };
        builder.add(*row, shape);
    }
    for (kind, value, _) in &builder.shapes {
        places.push(match kind {
            Kind::Update => piece(values, *value, texts, &mut pieces)?,
            _ => 0..0,
        });
    }
    // The core knows only the bytes of values that are in the history.
    let initial = state(Some(model.initial).filter(|it| *it != ABSENT)?)?;
    let transitions = Box::new(move |before: u32, class: u32, after: &mut Vec<u32>| {
        after.push(all.after(before, &pieces[places[class as usize].clone()]));
        Ok(())
    });
    Some(builder.finish(initial, UNSEEN, false, transitions))
}
