//! Some rows of a table, as a Python class. `harness.core.history.columns` wraps it.

use super::steps::Action;
use super::table::{NEVER, Table};
use super::values::{Data, Value, ValueSet, compared};
use super::{last_reads, objects, queries};
use crate::number_map::NumberMap;
use pyo3::exceptions::{PyIndexError, PyValueError};
use pyo3::prelude::*;
use rustc_hash::{FxHashMap, FxHashSet};
use std::sync::Arc;

#[pyclass(frozen)]
#[derive(Clone)]
pub struct Rows {
    pub table: Arc<Table>,
    pub rows: Arc<Vec<u32>>,
}

impl Rows {
    pub fn all(table: Table) -> Rows {
        Rows { rows: Arc::new((0..table.form.len() as u32).collect()), table: Arc::new(table) }
    }

    /// Other rows of the same table.
    pub fn with(&self, rows: Vec<u32>) -> Rows {
        Rows { table: self.table.clone(), rows: Arc::new(rows) }
    }

    fn filtered(&self, mut wanted: impl FnMut(usize) -> bool) -> Rows {
        // There is no branch, because the processor could not predict it.
        let (mut rows, mut count) = (vec![0; self.rows.len()], 0);
        for row in self.rows.iter() {
            rows[count] = *row;
            count += usize::from(wanted(*row as usize));
        }
        rows.truncate(count);
        rows.shrink_to_fit();
        self.with(rows)
    }

    fn numbers_of(&self, column: &str) -> PyResult<&[i64]> {
        match column {
            "index" => Ok(&self.table.index),
            "start" => Ok(&self.table.start),
            "end" => Ok(&self.table.end),
            _ => Err(PyValueError::new_err("unknown column")),
        }
    }

    fn values_of(&self, column: &str) -> PyResult<Box<dyn Fn(usize) -> Value + '_>> {
        let table = &self.table;
        match column {
            "key" => Ok(Box::new(|row| compared(table.key[row]))),
            "written" => Ok(Box::new(|row| compared(table.written(row as u32)))),
            "result" => Ok(Box::new(|row| compared(table.result[row]))),
            _ => Err(PyValueError::new_err("unknown column")),
        }
    }

    fn same_table(&self, other: &Rows) -> PyResult<()> {
        let same = Arc::ptr_eq(&self.table.values, &other.table.values);
        same.then_some(()).ok_or_else(|| PyValueError::new_err("the rows are of another history"))
    }
}

#[pymethods]
impl Rows {
    /// The rows of Python operations. None if the core cannot represent them.
    #[staticmethod]
    fn of(operations: Vec<Bound<'_, PyAny>>) -> Option<Rows> {
        objects::table_of(&operations).map(Rows::all)
    }

    /// Whether the table has transactions. The core cannot compare their arguments and results.
    #[getter]
    fn has_transactions(&self) -> bool {
        !self.table.values.steps.is_empty()
    }

    fn __len__(&self) -> usize {
        self.rows.len()
    }

    /// The rows from place `first` to before place `last`.
    fn part(&self, first: usize, last: usize) -> PyResult<Rows> {
        let rows =
            self.rows.get(first..last).ok_or_else(|| PyIndexError::new_err("no such row"))?;
        Ok(self.with(rows.to_vec()))
    }

    /// The places of the rows in the whole table.
    fn places(&self) -> &[u32] {
        &self.rows
    }

    /// The Python objects. `types` are `Operation`, `Call`, and the three outcomes.
    fn operations<'py>(&self, types: [Bound<'py, PyAny>; 5]) -> PyResult<Vec<Bound<'py, PyAny>>> {
        objects::operations(&self.table, &self.rows, &types)
    }

    /// The first row of each form, and the number of rows of each form.
    fn samples(&self) -> (Rows, Vec<usize>) {
        let mut counts = vec![0; self.table.forms.len()];
        let (forms, mut first) = (&self.table.form[..], Vec::new());
        for row in self.rows.iter() {
            let count = &mut counts[forms[*row as usize] as usize];
            if *count == 0 {
                first.push(*row);
            }
            *count += 1;
        }
        let counts = first.iter().map(|row| counts[forms[*row as usize] as usize]).collect();
        (self.with(first), counts)
    }

    /// The rows with the forms of those `samples` that are `wanted`.
    fn like(&self, samples: &Rows, wanted: Vec<bool>) -> PyResult<Rows> {
        self.same_table(samples)?;
        let mut forms = vec![false; self.table.forms.len()];
        for (row, wanted) in samples.rows.iter().zip(wanted) {
            forms[self.table.form[*row as usize] as usize] = wanted;
        }
        let (forms, column) = (&forms[..], &self.table.form[..]);
        Ok(self.filtered(move |row| forms[column[row] as usize]))
    }

    /// The rows with a number from `low` to `high` in a column.
    fn between(&self, column: &str, low: i64, high: i64) -> PyResult<Rows> {
        let numbers = self.numbers_of(column)?;
        Ok(self.filtered(|row| (low.max(NEVER + 1)..=high).contains(&numbers[row])))
    }

    /// The rows whose start is in one of some periods, which do not include their ends.
    fn called_within(&self, mut periods: Vec<(i64, i64)>) -> Rows {
        periods.sort_unstable();
        let start = |row: &u32| self.table.start[*row as usize];
        let (mut rows, mut rest) = (Vec::new(), &self.rows[..]);
        for (since, until) in periods {
            rest = &rest[rest.partition_point(|it| start(it) < since)..];
            let within;
            (within, rest) = rest.split_at(rest.partition_point(|it| start(it) < until));
            rows.extend_from_slice(within);
        }
        self.with(rows)
    }

    /// The highest number in a column.
    fn highest(&self, column: &str) -> PyResult<Option<i64>> {
        let numbers = self.numbers_of(column)?;
        Ok(self.rows.iter().map(|row| numbers[*row as usize]).max().filter(|it| *it != NEVER))
    }

    /// The rows with one of some values in a column, or the other rows. None if the core cannot
    /// compare the values.
    fn having(
        &self,
        column: &str,
        wanted: Vec<Bound<'_, PyAny>>,
        others: bool,
    ) -> PyResult<Option<Rows>> {
        if column == "index" {
            let wanted: FxHashSet<i64> = wanted.iter().filter_map(|it| it.extract().ok()).collect();
            let range = *wanted.iter().min().unwrap_or(&0)..=*wanted.iter().max().unwrap_or(&0);
            let has = |index| range.contains(index) && wanted.contains(index);
            let indexes = &self.table.index[..];
            return Ok(Some(self.filtered(|row| has(&indexes[row]) != others)));
        }
        let mut numbers = ValueSet::default();
        for value in &wanted {
            match objects::known_value(value, &self.table.values) {
                None => return Ok(None),
                Some(number) => numbers.insert(number),
            };
        }
        let value = self.values_of(column)?;
        if wanted.is_empty() {
            return Ok(Some(if others { self.clone() } else { self.with(Vec::new()) }));
        }
        Ok(Some(self.filtered(|row| numbers.contains(value(row)) != others)))
    }

    /// The rows of each key.
    fn by_key(&self) -> Vec<Rows> {
        queries::by_key(&self.table, &self.rows).into_iter().map(|it| self.with(it)).collect()
    }

    /// The keys that the steps of transactions change, each once.
    fn changed_keys<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let (values, mut seen) = (&self.table.values, ValueSet::default());
        let places =
            self.rows.iter().filter_map(|it| values.steps_of(self.table.value[*it as usize]));
        let steps = places.flatten().map(|it| values.steps[it as usize]);
        let changes = steps.filter(|it| matches!(it.action, Action::Append(_) | Action::Write(_)));
        changes
            .filter(|it| seen.insert(it.key))
            .map(|it| objects::object_of(py, values, it.key))
            .collect()
    }

    fn behind_at_end<'py>(&self, py: Python<'py>) -> PyResult<(Vec<Bound<'py, PyAny>>, Rows)> {
        let (keys, rows) = last_reads::behind(self);
        let keys = keys.into_iter().map(|it| objects::object_of(py, &self.table.values, it));
        Ok((keys.collect::<PyResult<_>>()?, rows))
    }

    /// The first row for each value in a column.
    fn distinct(&self, column: &str) -> PyResult<Rows> {
        let (value, mut seen) = (self.values_of(column)?, ValueSet::default());
        Ok(self.filtered(|row| seen.insert(value(row))))
    }

    /// The rows whose result none of the rows `changes` writes.
    fn unwritten(&self, changes: &Rows) -> PyResult<Rows> {
        self.same_table(changes)?;
        let (written, result) = (self.values_of("written")?, self.values_of("result")?);
        let mut given = ValueSet::default();
        changes.rows.iter().for_each(|it| _ = given.insert(written(*it as usize)));
        Ok(self.filtered(|row| !given.contains(result(row))))
    }

    /// The rows whose written value none of the rows `reads` returned: in a list if `listed`, and
    /// otherwise as its result.
    fn unread(&self, reads: &Rows, listed: bool) -> PyResult<Rows> {
        self.same_table(reads)?;
        let (written, result) = (self.values_of("written")?, self.values_of("result")?);
        let values = &self.table.values;
        let mut seen = ValueSet::default();
        for row in reads.rows.iter() {
            match values.get(result(*row as usize)) {
                _ if !listed => _ = seen.insert(result(*row as usize)),
                Data::List(items) => items.iter().for_each(|it| _ = seen.insert(compared(*it))),
                _ => {}
            }
        }
        Ok(self.filtered(|row| !seen.contains(written(row))))
    }

    /// The rows whose result an earlier row has too, or none of `changes` had begun to write.
    fn unmatched(&self, changes: &Rows) -> PyResult<Rows> {
        self.same_table(changes)?;
        let (written, result) = (self.values_of("written")?, self.values_of("result")?);
        let (table, rows) = (&self.table, changes.rows.iter().rev().map(|it| *it as usize));
        let mut first = NumberMap::new(changes.rows.len(), None);
        rows.for_each(|it| *first.get_mut(written(it)) = Some(table.start[it]));
        let mut take = |row| first.get_mut(result(row)).take();
        Ok(self.filtered(|row| take(row).is_none_or(|it| it > table.end[row])))
    }

    /// Each value in a column, with the number of its rows.
    fn counts<'py>(
        &self,
        py: Python<'py>,
        column: &str,
    ) -> PyResult<Vec<(Bound<'py, PyAny>, usize)>> {
        let (value, mut counts) = (self.values_of(column)?, FxHashMap::<Value, usize>::default());
        self.rows.iter().for_each(|row| *counts.entry(value(*row as usize)).or_default() += 1);
        let object = |value| objects::object_of(py, &self.table.values, value);
        counts.into_iter().map(|(value, count)| Ok((object(value)?, count))).collect()
    }

    /// The same rows, with other names for some functions.
    fn renamed(&self, names: std::collections::HashMap<String, String>) -> Rows {
        let mut table = Table::clone(&self.table);
        for form in &mut table.forms {
            form.f = names.get(&form.f).unwrap_or(&form.f).clone();
        }
        Rows { table: Arc::new(table), rows: self.rows.clone() }
    }

    /// The same rows, with a new number for a process after each unanswered call. None if
    /// the numbers are too high.
    fn with_renumbered_clients(&self) -> Option<Rows> {
        let table = Arc::new(queries::with_renumbered_clients(&self.table, &self.rows)?);
        Some(Rows { table, rows: self.rows.clone() })
    }

    /// The rows of the keys whose positions may be wrong. `changes` are names of functions.
    fn of_keys_with_odd_positions(&self, changes: Vec<String>) -> Rows {
        let parts = queries::by_key(&self.table, &self.rows).into_iter();
        let odd = parts.filter(|it| !queries::has_plain_positions(&self.table, it, &changes));
        let mut rows: Vec<u32> = odd.flatten().collect();
        rows.sort_unstable();
        self.with(rows)
    }

    /// The same rows in another version of the table.
    fn within(&self, other: &Rows) -> PyResult<Rows> {
        self.same_table(other)?;
        Ok(Rows { table: other.table.clone(), rows: self.rows.clone() })
    }

    /// The index and the delay of each of these reads that is stale because of `writes`.
    fn delays(&self, writes: &Rows) -> PyResult<Vec<(i64, i64)>> {
        self.same_table(writes)?;
        Ok(queries::delays(&self.table, &self.rows, &writes.rows))
    }
}
