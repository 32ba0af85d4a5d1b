//! Objects that grow at their end: lists, and texts in a map.
//!
//! The items of both are bytes here. An element of a list has four, which are its number.

use super::{Builder, Effect, Model, Object, Posed};
use crate::history::objects::ABSENT;
use crate::history::table::Table;
use crate::history::values::{compared, Data, Value, Values, NIL};
use crate::problem::{Kind, NONE};
use rustc_hash::FxHashMap;

/// The state for all sequences with which no observed sequence begins.
const UNSEEN: u32 = 0;

/// Numbers the beginnings of the sequences that were observed.
struct Beginnings {
    /// Sorted, so that those with the same beginning follow each other.
    observed: Vec<Vec<u8>>,
    /// For each state, the first observed sequence that begins with it, and its length.
    states: Vec<(usize, usize)>,
    known: FxHashMap<(usize, usize), u32>,
}

impl Beginnings {
    /// The state after `piece` was appended to the first `length` bytes of `observed[first]`.
    fn after(&mut self, (first, length): (usize, usize), piece: &[u8]) -> u32 {
        let later = &self.observed[first..];
        let head = &later[0][..length];
        let place = later.partition_point(|it| it.strip_prefix(head).is_some_and(|it| it < piece));
        let rest = later.get(place).and_then(|it| it.strip_prefix(head));
        if !rest.is_some_and(|it| it.starts_with(piece)) {
            return UNSEEN;
        }
        let state = (first + place, length + piece.len());
        *self.known.entry(state).or_insert_with(|| {
            self.states.push(state);
            self.states.len() as u32 - 1
        })
    }
}

/// The bytes of a whole sequence. None if it is a list instead of a text, or the reverse.
fn whole(values: &Values, value: Value, texts: bool) -> Option<Vec<u8>> {
    match values.get(value) {
        Data::Nil | Data::Text([]) => Some(Vec::new()),
        Data::Text(text) if texts => Some(text.to_vec()),
        Data::List(items) if !texts => Some(items.iter().flat_map(|it| it.to_ne_bytes()).collect()),
        _ => None,
    }
}

/// The bytes that an append adds.
fn piece(values: &Values, value: Value, texts: bool) -> Option<Vec<u8>> {
    match values.get(value) {
        _ if !texts => Some(compared(value).to_ne_bytes().to_vec()),
        Data::Text(text) => Some(text.to_vec()),
        Data::Int(number) => Some(number.to_string().into_bytes()),
        _ => None,
    }
}

pub fn pose(model: &Model, table: &Table, rows: &[u32]) -> Option<Posed> {
    let (values, is_list) = (&*table.values, model.object == Object::List);
    let mut seen = vec![NIL];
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
    let texts = !is_list || seen.iter().any(|it| matches!(values.get(*it), Data::Text([_, ..])));
    let observed = seen.iter().map(|it| whole(values, *it, texts)).collect::<Option<_>>()?;
    let mut all = Beginnings { observed, states: vec![(0, 0)], known: FxHashMap::default() };
    all.observed.sort_unstable();
    let mut states: FxHashMap<Value, u32> = FxHashMap::default();
    let mut state = |value: Value| -> Option<u32> {
        if !states.contains_key(&value) {
            states.insert(value, all.after((0, 0), &whole(values, value, texts)?));
        }
        Some(states[&value])
    };
    let mut pieces: FxHashMap<Value, Vec<u8>> = FxHashMap::default();
    let mut builder = Builder::new(table, rows.len());
    for row in rows {
        let value = table.value[*row as usize];
        let shape = match model.effect(table, *row) {
            Effect::Nothing | Effect::Idle => continue,
            Effect::Read => (Kind::Read, state(table.result[*row as usize])?, NONE),
            Effect::Write if is_list && value == NIL => return None,
            Effect::Write => (Kind::Write, NONE, state(value)?),
            Effect::Delete => (Kind::Write, NONE, state(NIL)?),
            Effect::RefusedCas => (Kind::ReadOther, state(values.pair(value)?.0)?, NONE),
            Effect::Cas => match values.pair(value).map(|(old, new)| (state(old), state(new)))? {
                (old, new) if old == new => (Kind::Read, old?, NONE),
                (old, new) => (Kind::Cas, old?, new?),
            },
            Effect::Add => {
                pieces.insert(value, piece(values, value, texts)?);
                (Kind::Update, value, NONE)
            }
            _ => return None,
        };
        builder.add(*row, shape);
    }
    // The core knows only the bytes of values that are in the history.
    let initial = state(Some(model.initial).filter(|it| *it != ABSENT)?)?;
    let added = builder.operands();
    let transitions = Box::new(move |before: u32, class: u32| {
        let (piece, beginning) = (&pieces[&added[class as usize]], all.states[before as usize]);
        Ok(vec![if before == UNSEEN { UNSEEN } else { all.after(beginning, piece) }])
    });
    Some(builder.finish(initial, UNSEEN, false, transitions))
}
