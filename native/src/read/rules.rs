//! Learns from the sample what each form means, and applies this to all operations.

use super::forms::sources;
use super::recording::Pairs;
use super::times::{self, Order};
use super::twins::may_be_recorded_twice;
use crate::history::objects::{Operation, object_of, value_of};
use crate::history::rows::Rows;
use crate::history::table::{Common, NEVER, Outcome, Table};
use crate::history::values::{Data, NIL, Value, Values};
use pyo3::prelude::*;
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// How the operations of one form get their fields.
#[derive(Clone, Default)]
struct Rule {
    /// The places of the key, the argument and the result among the sources.
    sources: [usize; 3],
    /// Nil if the number in the file stays.
    process: Value,
}

/// The rule for a form, by which the events in `row` give the operation `made`.
fn learn(pairs: &Pairs, row: usize, made: &Operation, values: &mut Values) -> Option<Rule> {
    let form = pairs.forms[pairs.form[row] as usize].0;
    let call = &pairs.event_forms[form.call as usize];
    let answer = pairs.short_answers.get(&row).copied().unwrap_or(pairs.answer[row]);
    let mut found = sources(pairs.key[row], pairs.called[row], answer, values);
    for source in &mut found {
        *source = as_list(made.f.py(), *source, values)?;
    }
    let place = |value| found.iter().position(|it| *it == value);
    // All operations of a form get the same error, so it must not come from one of their values.
    let same_error = form.completion.is_none_or(|it| {
        made.error == NIL
            || [form.reason, pairs.event_forms[it as usize].error] != [NIL; 2]
            || matches!(values.get(answer), Data::Bool(_))
    });
    // A value that Python has converted or put together can be equal to a source only by chance.
    let (key, called) = (pairs.key[row], pairs.called[row]);
    let ignores_answer = made.result == NIL && (made.key == NIL || [key, called] != [NIL; 2]);
    let is_taken_as_it_is = !values.is_unusual(key)
        && !values.is_unusual(called)
        && (!values.is_unusual(answer) || ignores_answer)
        && (!matches!(values.get(called), Data::List([_, _, _]))
            || [NIL, called].contains(&made.value));
    let same = same_error
        && is_taken_as_it_is
        && (!call.has_index || made.index == pairs.index[row])
        && (call.process != NIL || made.process == pairs.process[row])
        && made.position == pairs.position.get(row).copied().unwrap_or(NEVER)
        && (form.completion.is_some() || made.outcome == Outcome::Info);
    same.then_some(Rule {
        sources: [place(made.key)?, place(made.value)?, place(made.result)?],
        process: if call.process == NIL { NIL } else { made.process },
    })
}

/// The number that a value has when it comes from Python, where a transaction is a list.
fn as_list(py: Python, value: Value, values: &mut Values) -> Option<Value> {
    if !values.is_transaction(value) {
        return Some(value);
    }
    value_of(&object_of(py, values, value).ok()?, &mut |data| values.add(data), 0)
}

/// Whether the processes that are no ordinary numbers get the same numbers in the whole file as in
/// the sample, and stay different.
fn numbers_are_sure(pairs: &Pairs, rules: &[Rule], values: &Values) -> bool {
    let in_file = pairs.forms.iter().map(|(it, _)| pairs.event_forms[it.call as usize].process);
    let mut names = FxHashMap::default();
    let (mut renumbered, mut ordinary) = (false, false);
    for (name, rule) in in_file.zip(rules) {
        ordinary |= name == NIL;
        renumbered |= name != rule.process;
        let is_number = matches!(values.get(rule.process), Data::Nil | Data::Int(_));
        if *names.entry(rule.process).or_insert(name) != name || !is_number {
            return false;
        }
    }
    !(renumbered && ordinary)
}

/// Does the work of `Recording::rows`.
pub fn rows(
    mut pairs: Pairs,
    mut values: Values,
    sample: &[Bound<'_, PyAny>],
    scale: i64,
    separate: bool,
) -> Option<(Rows, Option<Rows>, &'static str, bool)> {
    let mut sampled: Vec<usize> = pairs.forms.iter().map(|(_, row)| *row as usize).collect();
    sampled.sort_unstable();
    let indexed = pairs.event_forms.first()?.has_index;
    if sampled.len() != sample.len() || pairs.event_forms.iter().any(|it| it.has_index != indexed) {
        return None;
    }
    let mut rules = vec![Rule::default(); sample.len()];
    let mut forms: Vec<Option<Common>> = vec![None; sample.len()];
    for (row, object) in sampled.into_iter().zip(sample) {
        let made = Operation::of(object, &mut values)?;
        rules[pairs.form[row] as usize] = learn(&pairs, row, &made, &mut values)?;
        forms[pairs.form[row] as usize] = made.common();
    }
    let forms: Vec<Common> = forms.into_iter().collect::<Option<_>>()?;
    numbers_are_sure(&pairs, &rules, &values).then_some(())?;
    let order = times::convert(&mut pairs, scale)?;
    let separate = separate && order == Order::Tied;
    let twice = !indexed
        && matches!(order, Order::Tied | Order::Unsorted)
        && may_be_recorded_twice(&pairs, &values);
    let tied = separate.then(|| (pairs.start.clone(), pairs.end.clone()));
    if separate {
        times::separate(&mut pairs.start, &mut pairs.end, &pairs.events);
    }
    pairs.events = Vec::new();
    apply(&mut pairs, &rules, &values);
    if order == Order::Unsorted {
        sort(&mut pairs);
    }
    let ends = |mut end: Vec<i64>, form: &[u32]| {
        for (end, form) in end.iter_mut().zip(form) {
            *end = if forms[*form as usize].outcome == Outcome::Info { NEVER } else { *end };
        }
        Arc::new(end)
    };
    let tied = tied.map(|(start, end)| (Arc::new(start), ends(end, &pairs.form)));
    let table = Table {
        end: ends(pairs.end, &pairs.form),
        start: Arc::new(pairs.start),
        values: Arc::new(values),
        forms,
        form: Arc::new(pairs.form),
        index: Arc::new(pairs.index),
        process: Arc::new(pairs.process),
        key: Arc::new(pairs.key),
        value: Arc::new(pairs.called),
        result: Arc::new(pairs.answer),
        position: Arc::new(pairs.position),
    };
    let tied = tied.map(|(start, end)| Rows::all(Table { start, end, ..table.clone() }));
    Some((Rows::all(table), tied, order.name(), twice))
}

/// Replaces the fields of the events by those of the operations.
fn apply(pairs: &mut Pairs, rules: &[Rule], values: &Values) {
    for (row, form) in pairs.form.iter().enumerate() {
        let rule = &rules[*form as usize];
        let found = sources(pairs.key[row], pairs.called[row], pairs.answer[row], values);
        [pairs.key[row], pairs.called[row], pairs.answer[row]] = rule.sources.map(|it| found[it]);
        if rule.process != NIL {
            pairs.process[row] = rule.process;
        }
    }
}

/// Sorts the operations by their start.
fn sort(pairs: &mut Pairs) {
    fn arrange<T: Copy>(column: &mut Vec<T>, rows: &[u32]) {
        *column = rows.iter().map(|row| column[*row as usize]).collect();
    }
    let mut rows: Vec<u32> = (0..pairs.form.len() as u32).collect();
    rows.sort_by_key(|row| pairs.start[*row as usize]);
    pairs.position.resize(rows.len(), NEVER);
    let Pairs { form, process, key, called, answer, index, start, end, position, .. } = pairs;
    [form, process, key, called, answer].into_iter().for_each(|it| arrange(it, &rows));
    [index, start, end, position].into_iter().for_each(|it| arrange(it, &rows));
}
