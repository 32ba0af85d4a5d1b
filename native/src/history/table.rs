//! The operations of a history, as one column for each field of `harness.core.operations.Operation`.

use super::values::{Data, Value, Values};
use std::sync::Arc;

/// In the columns `end` and `position`, this number stands for None.
pub const NEVER: i64 = i64::MIN;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    Ok,
    Fail,
    Info,
}

/// What the operations of one form have in common.
///
/// Their keys, arguments and results also have the same forms (`values::Form`). Either all of them
/// are final reads or none, and either all have a position or none.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Common {
    pub f: String,
    pub outcome: Outcome,
    pub error: Value,
    pub node: Value,
}

/// A column. Tables that differ only in some columns share the others.
pub type Column<T> = Arc<Vec<T>>;

/// Each operation is a row. The rows are in order of call.
#[derive(Clone)]
pub struct Table {
    pub values: Arc<Values>,
    pub forms: Vec<Common>,
    /// The place of the operation's form in `forms`.
    pub form: Column<u32>,
    pub index: Column<i64>,
    pub process: Column<Value>,
    pub key: Column<Value>,
    pub value: Column<Value>,
    pub result: Column<Value>,
    pub start: Column<i64>,
    pub end: Column<i64>,
    /// The rows after the end of this column have no position.
    pub position: Column<i64>,
}

impl Table {
    #[inline]
    pub fn common(&self, row: u32) -> &Common {
        &self.forms[self.form[row as usize] as usize]
    }

    /// The value that an operation writes: its argument, or the last item of that of a cas.
    #[inline]
    pub fn written(&self, row: u32) -> Value {
        let value = self.value[row as usize];
        match self.values.get(value) {
            Data::List([.., new]) if self.common(row).f == "cas" => *new,
            _ => value,
        }
    }
}
