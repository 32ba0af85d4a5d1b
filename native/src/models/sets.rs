//! Sets that only grow, and are empty at first. Their monitor decides every history.

use super::{Builder, Effect, Model, Posed, no_transitions};
use crate::history::table::Table;
use crate::history::values::compared;
use crate::monitors;
use crate::problem::{Kind, NONE};

pub fn pose(model: &Model, table: &Table, rows: &[u32]) -> Option<Posed> {
    // The monitor gets the value of each operation, so two classes are enough.
    let mut builder = Builder::new(table, rows.len());
    let mut operands = Vec::with_capacity(rows.len());
    for row in rows {
        let (kind, operand) = match model.effect(table, *row) {
            Effect::Nothing | Effect::Idle => continue,
            Effect::Read => (Kind::Query, table.result[*row as usize]),
            Effect::Add => (Kind::Update, compared(table.value[*row as usize])),
            _ => return None,
        };
        builder.add(*row, (kind, NONE, NONE));
        operands.push(operand);
    }
    let mut posed = builder.finish(0, NONE, true, no_transitions());
    posed.monitor = Some(monitors::sets::monitor(&posed.problem, &operands, &table.values)?);
    Some(posed)
}
