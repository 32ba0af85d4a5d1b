//! Checks all objects of a history, on several cores.

use crate::clock::{CHECK_EVERY, Clock};
use crate::history::objects::object_of;
use crate::history::queries::by_key;
use crate::history::rows::Rows;
use crate::history::table::Table;
use crate::models::{Builtin, Model, Posed};
use crate::problem::{Context, Solved};
use crate::{methods, monitors};
use pyo3::exceptions::{PyIndexError, PyRuntimeError};
use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Instant;

/// For fewer operations, starting a thread would take longer than the check.
const PARALLEL_FROM: usize = 1_000;

/// The indexes of some operations, as a Python sequence.
#[pyclass(frozen, sequence)]
pub struct Order(Rows);

#[pymethods]
impl Order {
    fn __len__(&self) -> usize {
        self.0.rows.len()
    }

    fn __getitem__(&self, place: usize) -> PyResult<i64> {
        let row = self.0.rows.get(place).ok_or_else(|| PyIndexError::new_err("no such place"))?;
        Ok(self.0.table.index[*row as usize])
    }
}

/// The result for one object: a legal order or the row that cannot be linearized, the other fields
/// of `Solved`, and the nanoseconds of the search.
type Verdict = (Option<Order>, Option<Rows>, bool, u64, usize, u64);

/// None if the model cannot convert the operations.
fn one(history: &Rows, model: &Model, rows: &[u32], clock: &Clock) -> PyResult<Option<Verdict>> {
    let table = &history.table;
    let Some(Posed { problem, rows, idle, transitions, monitor }) = model.pose(table, rows) else {
        return Ok(None);
    };
    let began = Instant::now();
    let mut context = Context::new(transitions, clock.restarted(), &problem);
    let Solved { order, visited, widest, for_any_initial } = match monitor {
        Some(monitor) => monitors::solve(&problem, &monitor, &mut context)?,
        None => methods::solve(&problem, &mut context, &methods::suitable(&problem))?
            .expect("the last method never gives up"),
    };
    let row = |operation: u32| rows[operation as usize];
    let dead = order.as_ref().err().map(|it| row(problem.events[*it as usize] >> 1));
    let culprit = dead.map(|it| history.with(vec![it]));
    let order = order.ok().map(|it| with_idle(table, it.into_iter().map(row).collect(), idle));
    let order = order.map(|it| Order(history.with(it)));
    Ok(Some((order, culprit, for_any_initial, visited, widest, began.elapsed().as_nanos() as u64)))
}

/// `harness.checker.search.witness.insert_by_time`.
fn with_idle(table: &Table, order: Vec<u32>, mut idle: Vec<u32>) -> Vec<u32> {
    if idle.is_empty() {
        return order;
    }
    idle.sort_by_key(|row| table.end[*row as usize]);
    let mut all = Vec::with_capacity(order.len() + idle.len());
    let mut waiting = idle.into_iter().peekable();
    for row in order {
        let is_before = |it: &u32| table.end[*it as usize] < table.start[row as usize];
        all.extend(std::iter::from_fn(|| waiting.next_if(is_before)));
        all.push(row);
    }
    all.extend(waiting);
    all
}

/// Checks the objects until the clock raises an exception, which is returned as well.
///
/// Only the calling thread calls Python, because only it can handle signals. It stops the others.
fn all(
    history: &Rows,
    model: &Model,
    parts: &[Vec<u32>],
    clock: &mut Clock,
    first_violation: bool,
) -> (Vec<OnceLock<Verdict>>, Option<PyErr>) {
    static CORES: OnceLock<usize> = OnceLock::new();
    let found: Vec<OnceLock<Verdict>> = parts.iter().map(|_| OnceLock::new()).collect();
    let (next, stop) = (AtomicUsize::new(0), Arc::new(AtomicBool::new(false)));
    let work = |clock: &mut Clock| -> PyResult<()> {
        loop {
            let place = next.fetch_add(1, Relaxed);
            let Some(rows) = parts.get(place) else { return Ok(()) };
            if place > 0 {
                clock.check_if_due()?;
            }
            if let Some(result) = one(history, model, rows, clock)?
                && found[place].get_or_init(|| result).0.is_none()
                && first_violation
            {
                next.store(parts.len(), Relaxed);
            }
        }
    };
    let stopped = || PyRuntimeError::new_err(());
    let until_stopped = || {
        let stop = stop.clone();
        Clock::new(move || (!stop.load(Relaxed)).then_some(()).ok_or_else(stopped))
    };
    if parts.len() < 2 || parts.iter().map(Vec::len).sum::<usize>() < PARALLEL_FROM {
        let error = work(clock).err();
        return (found, error);
    }
    let cores = *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from));
    let error = std::thread::scope(|scope| {
        // The channel closes when all other threads have ended.
        let (running, ended) = mpsc::channel::<()>();
        for _ in 1..cores.min(parts.len()) {
            let running = running.clone();
            let (work, mut clock) = (&work, until_stopped());
            let helper = move || drop((work(&mut clock), running));
            // Without further threads, this one does all the work.
            drop(std::thread::Builder::new().spawn_scoped(scope, helper));
        }
        drop(running);
        let mut result = work(clock);
        while result.is_ok()
            && ended.recv_timeout(CHECK_EVERY) == Err(mpsc::RecvTimeoutError::Timeout)
        {
            result = clock.check_if_due();
        }
        stop.store(true, Relaxed);
        result.err()
    });
    (found, error)
}

type Part<'py> = (Bound<'py, PyAny>, Rows, Option<Verdict>);

/// Checks each key of a history. Returns the key, its rows and its verdict, and the exception that
/// has stopped the check, if there was one. A key has no verdict if its check was stopped, or if
/// Python has to check it. With `first_violation`, a violation ends the check, and only its key is
/// returned.
///
/// None if the core does not have the model, or the model not all functions.
#[pyfunction]
pub fn judge<'py>(
    py: Python<'py>,
    rows: &Rows,
    builtin: Builtin<'py>,
    check_budget: Py<PyAny>,
    first_violation: bool,
) -> PyResult<Option<(Vec<Part<'py>>, Option<PyErr>)>> {
    let table = &*rows.table;
    let Some(model) = Model::new(builtin, table).filter(|it| it.knows(table, &rows.rows)) else {
        return Ok(None);
    };
    let mut clock = Clock::of_python(check_budget);
    let (parts, (found, error)) = py.detach(|| {
        let parts = by_key(table, &rows.rows);
        let found = all(rows, &model, &parts, &mut clock, first_violation);
        (parts, found)
    });
    let part = |(part, found): (Vec<u32>, OnceLock<Verdict>)| {
        let key = object_of(py, &table.values, table.key[part[0] as usize])?;
        Ok((key, rows.with(part), found.into_inner()))
    };
    let is_violated = |it: &OnceLock<Verdict>| it.get().is_some_and(|it| it.0.is_none());
    let only = found.iter().position(|it| first_violation && is_violated(it));
    let (first, count) = only.map_or((0, parts.len()), |it| (it, 1));
    let parts = parts.into_iter().zip(found).skip(first).take(count);
    let parts = parts.map(part).collect::<PyResult<_>>()?;
    Ok(Some((parts, error)))
}
