//! Finds whether equal events may have been recorded twice (`harness.histories.guesses.doubts`).

use super::recording::Pairs;
use crate::history::values::{NIL, Value, Values};
use rustc_hash::{FxHashMap, FxHashSet};

/// What a process has done so far, if each event that repeats another one is left out.
#[derive(Default)]
struct Process {
    waits: bool,
    /// The time of its last event, and the form, key and value of each event at that time.
    time: i64,
    events: FxHashSet<(u32, Value, Value)>,
}

/// Whether some events are equal, and each completion still has its call without the repetitions.
///
/// With a coarse clock, a client often makes the same call twice at the same time. Different
/// completions show that these are separate operations. The times of a process must not go back.
pub fn may_be_recorded_twice(pairs: &Pairs, values: &Values) -> bool {
    // Events that are equal here may differ in another field.
    let is_exact = pairs.event_forms.iter().all(|it| !it.has_other_fields());
    let mut processes: FxHashMap<Value, Process> = FxHashMap::default();
    let mut found = false;
    for event in &pairs.events {
        let (row, is_call) = ((event >> 1) as usize, event & 1 == 0);
        let of = pairs.forms[pairs.form[row] as usize].0;
        let (form, time, value) = match of.completion {
            Some(form) if !is_call => (form, pairs.end[row], pairs.answer[row]),
            _ => (of.call, pairs.start[row], pairs.called[row]),
        };
        let has_key = pairs.event_forms[form as usize].forms[0] != values.form(NIL);
        let key = if has_key { pairs.key[row] } else { NIL };
        let process = processes.entry(pairs.process[row]).or_default();
        if std::mem::replace(&mut process.time, time) != time {
            process.events.clear();
        }
        if !process.events.insert((form, key, value)) {
            found = true;
        } else if std::mem::replace(&mut process.waits, is_call) == is_call && is_exact {
            return false;
        }
    }
    found
}
