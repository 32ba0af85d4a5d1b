//! Passes over all operations that Python would make too slowly. Each one names the Python function
//! that defines it, and tests compare the two.

use super::table::{NEVER, Outcome, Table};
use super::values::{Data, NIL, Value, compared};
use crate::number_map::NumberMap;
use rustc_hash::{FxHashMap, FxHashSet};
use std::sync::Arc;

/// The rows of each key, in the order of the keys' first calls.
pub fn by_key(table: &Table, rows: &[u32]) -> Vec<Vec<u32>> {
    let key = |row: &u32| compared(table.key[*row as usize]);
    if rows.first().is_some_and(|first| rows.iter().all(|it| key(it) == key(first))) {
        return vec![rows.to_vec()];
    }
    let mut places: FxHashMap<Value, usize> = FxHashMap::default();
    let mut parts: Vec<Vec<u32>> = Vec::new();
    for row in rows {
        let place = *places.entry(key(row)).or_insert(parts.len());
        if place == parts.len() {
            parts.push(Vec::with_capacity(16));
        }
        parts[place].push(*row);
    }
    parts
}

/// `harness.checker.levels.precedences.renumbered_clients`, as a table with the new numbers.
pub fn with_renumbered_clients(table: &Table, rows: &[u32]) -> Option<Table> {
    let number = |row: &u32| table.values.integer(table.process[*row as usize]);
    let mut next = 1 + rows.iter().filter_map(number).max().unwrap_or(0);
    let mut process = table.process.to_vec();
    let mut renumbered: FxHashMap<Value, Value> = FxHashMap::default();
    let mut unanswered: FxHashSet<Value> = FxHashSet::default();
    for row in rows {
        let number = &mut process[*row as usize];
        let own = *number;
        if unanswered.remove(&own) {
            renumbered.insert(own, table.values.find(Data::Int(next))?);
            next += 1;
        }
        *number = renumbered.get(&own).copied().unwrap_or(own);
        if table.common(*row).outcome == Outcome::Info {
            unanswered.insert(own);
        }
    }
    Some(Table { process: Arc::new(process), ..table.clone() })
}

/// `harness.checker.checks.stale_reads.delays`, for the successful `reads` and the `writes` that
/// did not fail. Returns the index and the delay of each stale read.
pub fn delays(table: &Table, reads: &[u32], writes: &[u32]) -> Vec<(i64, i64)> {
    let empty = table.values.find(Data::Text(b""));
    let plain = |value: Value| if Some(value) == empty { NIL } else { compared(value) };
    let read = |row: &u32| plain(table.result[*row as usize]);
    let (start, end) =
        (|row: &u32| table.start[*row as usize], |row: &u32| table.end[*row as usize]);
    // Value → when it was certainly there, or `NEVER` if it was written several times.
    let mut there = NumberMap::new(writes.len(), None);
    for row in writes {
        let value = match table.common(*row).f.as_str() {
            "delete" => NIL,
            _ => plain(table.written(*row)),
        };
        let ended = if end(row) == NEVER { i64::MAX } else { end(row) };
        let since = there.get_mut(value);
        *since = Some(if since.is_some() { NEVER } else { ended });
    }
    there.get_mut(NIL).get_or_insert(-1);
    for row in reads {
        if let Some(since) = there.get_mut(read(row)) {
            *since = end(row).min(*since);
        }
    }
    let done: Vec<u32> = writes.iter().copied().filter(|it| end(it) != NEVER).collect();
    let mut earliest: Vec<i64> = done.iter().map(end).collect();
    for place in (1..earliest.len()).rev() {
        earliest[place - 1] = earliest[place - 1].min(earliest[place]);
    }
    // A read is not stale if the last write that was acknowledged before it began too early.
    let mut before = 0;
    let stale = |row: &u32| {
        while earliest.get(before).is_some_and(|it| *it < start(row)) {
            before += 1;
        }
        let since = there.get(read(row)).filter(|it| *it != NEVER)?;
        (start(&done[before.checked_sub(1)?]) > since).then(|| {
            let later = done.partition_point(|it| start(it) <= since);
            (table.index[*row as usize], start(row) - earliest[later])
        })
    };
    reads.iter().filter_map(stale).collect()
}

/// Whether `harness.checker.checks.revisions` certainly finds nothing in the rows of one key.
pub fn has_plain_positions(table: &Table, rows: &[u32], changes: &[String]) -> bool {
    let position = |row: &u32| table.position.get(*row as usize).copied().unwrap_or(NEVER);
    let known = || rows.iter().copied().filter(|row| position(row) != NEVER);
    let f = |row: &u32| &table.common(*row).f;
    let mut done: Vec<u32> = known().filter(|row| changes.contains(f(row))).collect();
    done.sort_unstable_by_key(position);
    // Value → the highest position of its writes.
    let written: FxHashMap<Value, i64> =
        done.iter().map(|row| (compared(table.value[*row as usize]), position(row))).collect();
    let is_late_enough = |row: u32| {
        let highest = written.get(&compared(table.result[row as usize]));
        changes.contains(f(&row)) || highest.is_none_or(|it| *it <= position(&row))
    };
    let mut latest_call = NEVER;
    let keeps_time = |row: &u32| {
        latest_call = latest_call.max(table.start[*row as usize]);
        latest_call <= table.end[*row as usize]
    };
    done.windows(2).all(|it| position(&it[0]) < position(&it[1]))
        && done.iter().all(keeps_time)
        && known().all(is_late_enough)
}
