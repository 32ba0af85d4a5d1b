//! Objects whose state is one value: registers, maps without appends, and locks.

use super::{Builder, Effect, Model, Object, Posed, no_transitions};
use crate::history::table::Table;
use crate::history::values::{Data, NIL, TRUE, Value, compared};
use crate::number_map::NumberMap;
use crate::problem::{Kind, NONE};

/// The state for all values that no operation observes.
const UNSEEN: u32 = 0;

/// The kind of an operation, the value that it observes, and the one that it writes.
type Shape = (Kind, Option<Value>, Option<Value>);

pub fn pose(model: &Model, table: &Table, rows: &[u32]) -> Option<Posed> {
    // For a map, the empty text is the same as nil.
    let empty = table.values.find(Data::Text(b"")).filter(|_| model.object == Object::KeyValue);
    let plain = |value| if Some(value) == empty { NIL } else { compared(value) };
    let shape = |row: u32| -> Option<Option<Shape>> {
        let value = table.value[row as usize];
        let pair = || table.values.pair(value).map(|(old, new)| (plain(old), plain(new)));
        let owned = model.object == Object::OwnedMutex;
        let held = || Some(if owned { table.process[row as usize] } else { TRUE });
        Some(Some(match model.effect(table, row) {
            Effect::Nothing => return Some(None),
            Effect::Idle => (Kind::Idle, None, None),
            Effect::Read => (Kind::Read, Some(plain(table.result[row as usize])), None),
            Effect::Write => (Kind::Write, None, Some(plain(value))),
            Effect::Delete => (Kind::Write, None, Some(NIL)),
            Effect::RefusedCas => (Kind::ReadOther, Some(pair()?.0), None),
            Effect::Cas => match pair()? {
                (old, new) if old == new => (Kind::Read, Some(old), None),
                (old, new) => (Kind::Cas, Some(old), Some(new)),
            },
            Effect::Acquire => (Kind::Cas, Some(NIL), held()),
            Effect::Release => (Kind::Cas, held(), Some(NIL)),
            _ => return None,
        }))
    };
    let (mut states, mut last) = (NumberMap::new(rows.len(), UNSEEN), UNSEEN);
    for row in rows {
        if let Some((_, Some(seen), _)) = shape(*row)? {
            let state = states.get_mut(seen);
            if *state == UNSEEN {
                last += 1;
                *state = last;
            }
        }
    }
    let state = |value: Option<Value>| value.map_or(NONE, |it| states.get(it));
    let mut builder = Builder::new(table, rows.len());
    for row in rows {
        if let Some((kind, at, to)) = shape(*row)? {
            builder.add(*row, (kind, state(at), state(to)));
        }
    }
    let initial = state(Some(plain(model.initial)));
    drop(states);
    Some(builder.finish(initial, UNSEEN, false, no_transitions()))
}
