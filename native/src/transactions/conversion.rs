//! Converts transactions that Python has read. In their table, the steps are ordinary lists.

use crate::history::objects::table_of;
use crate::history::rows::Rows;
use crate::history::steps::{Action, Step};
use crate::history::values::{Data, NIL, Value, Values};
use pyo3::prelude::*;
use std::sync::Arc;

/// None if the core cannot represent an operation, or if a step is not a plain read or write.
pub fn rows_of(operations: &[Bound<'_, PyAny>]) -> Option<Rows> {
    let mut table = table_of(operations)?;
    let values = Arc::get_mut(&mut table.values)?;
    let (called, answers) = (Arc::get_mut(&mut table.value)?, Arc::get_mut(&mut table.result)?);
    for (called, answer) in called.iter_mut().zip(answers) {
        *called = transaction(*called, true, values)?;
        *answer = transaction(*answer, false, values)?;
        values.share_steps(*called, *answer)?;
    }
    Some(Rows::all(table))
}

fn transaction(list: Value, is_call: bool, values: &mut Values) -> Option<Value> {
    let items = match values.get(list) {
        Data::Nil | Data::List([]) => return Some(list),
        Data::List(items) => items.to_vec(),
        _ => return None,
    };
    let first = values.steps.len();
    for item in items {
        let step = step(item, values)?;
        values.steps.push(if is_call { step.asked() } else { step });
    }
    values.add_transaction(first, 0)
}

fn step(item: Value, values: &mut Values) -> Option<Step> {
    let Data::List(&[name, key, value]) = values.get(item) else { return None };
    let action = match (values.get(name), values.get(value)) {
        (Data::Text(b"r"), Data::List(elements)) => {
            let elements = elements.to_vec();
            Action::ReadList(values.lists.store(key, &elements))
        }
        (Data::Text(b"r"), _) => Action::Read(value),
        (Data::Text(b"append"), _) => Action::Append(value),
        (Data::Text(b"w"), _) if value != NIL => Action::Write(value),
        _ => return None,
    };
    (key != NIL).then_some(Step { key, action })
}
