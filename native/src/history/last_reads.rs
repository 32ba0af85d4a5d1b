//! Selects the keys that `harness.checker.checks.last_reads` must look at.

use super::rows::Rows;
use super::steps::{Action, Step};
use super::table::Outcome;
use super::values::{NIL, Value};
use rustc_hash::{FxHashMap, FxHashSet};

#[derive(Default)]
struct Key {
    /// The committed elements of a list, or the last committed value of a register.
    expected: Vec<Value>,
    /// When its last commit ended.
    changed: Option<i64>,
    /// The last read, if it began after this commit.
    read: Option<Action>,
}

/// The keys whose last read lacks an earlier commit, and the transactions that use them.
pub fn behind(rows: &Rows) -> (FxHashSet<Value>, Rows) {
    let (table, values) = (&*rows.table, &*rows.table.values);
    let steps = |row: u32| {
        let places = values.steps_of(table.value[row as usize]).unwrap_or_default();
        &values.steps[places.start as usize..places.end as usize]
    };
    let mut keys: FxHashMap<Value, Key> = FxHashMap::default();
    for &row in rows.rows.iter().filter(|it| table.common(**it).outcome == Outcome::Ok) {
        let answered = values.steps_of(table.result[row as usize]);
        let answered = answered.map(|it| &values.steps[it.start as usize..it.end as usize]);
        for &Step { key, action } in answered.unwrap_or_else(|| steps(row)) {
            let key = keys.entry(key).or_default();
            let (Action::Append(value) | Action::Write(value)) = action else {
                key.read = (key.changed < Some(table.start[row as usize])).then_some(action);
                continue;
            };
            if matches!(action, Action::Write(_)) {
                key.expected.clear();
            }
            key.expected.push(value);
            key.changed = key.changed.max(Some(table.end[row as usize]));
            key.read = None;
        }
    }
    let lacks = |key: &Key, read: Action| {
        let mut found = match read {
            Action::ReadList(prefix) => values.lists.get(prefix).to_vec(),
            Action::Read(value) => vec![value],
            _ => vec![NIL],
        };
        found.sort_unstable();
        key.expected.iter().any(|it| found.binary_search(it).is_err())
    };
    keys.retain(|_, key| key.read.is_some_and(|read| lacks(key, read)));
    let uses = |row: &u32| steps(*row).iter().any(|it| keys.contains_key(&it.key));
    let using = rows.rows.iter().copied().filter(|it| !keys.is_empty() && uses(it)).collect();
    (keys.into_keys().collect(), rows.with(using))
}
