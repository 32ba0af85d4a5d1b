//! Checks all objects of a history, on several cores.

use crate::history::objects::object_of;
use crate::history::queries::by_key;
use crate::history::rows::Rows;
use crate::history::table::Table;
use crate::models::{Builtin, Model, Posed};
use crate::problem::{python_budget, Budget, Context, Solved, CHECK_EVERY};
use crate::{methods, monitors};
use pyo3::exceptions::{PyIndexError, PyRuntimeError};
use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{mpsc, Arc, OnceLock};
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

/// The result for one object.
struct Found {
    /// The rows in a legal order, or else the row that cannot be linearized.
    proof: Result<Vec<u32>, u32>,
    /// Whether the object has this violation for every initial state.
    for_any_initial: bool,
    visited: u64,
    widest: usize,
    search_ns: u64,
}

/// None if the model cannot convert the operations.
fn one(table: &Table, model: &Model, rows: &[u32], budget: Budget) -> PyResult<Option<Found>> {
    let Some(Posed { problem, rows, idle, transitions, monitor }) = model.pose(table, rows) else {
        return Ok(None);
    };
    let began = Instant::now();
    let mut context = Context::with(transitions, budget, problem.kinds.len());
    let solved = match monitor {
        Some(monitor) => monitors::solve(&problem, &monitor, &mut context)?,
        None => methods::solve(&problem, &mut context, &methods::suitable(&problem))?
            .expect("the last method never gives up"),
    };
    let proof = match (solved.order, solved.dead) {
        (Some(mut order), _) => {
            order.iter_mut().for_each(|it| *it = rows[*it as usize]);
            Ok(with_idle(table, order, idle))
        }
        (None, dead) => {
            let event = problem.events[dead.expect("there is an order or a dead event") as usize];
            Err(rows[(event >> 1) as usize])
        }
    };
    let Solved { visited, widest, for_any_initial, .. } = solved;
    let search_ns = began.elapsed().as_nanos() as u64;
    Ok(Some(Found { proof, for_any_initial, visited, widest, search_ns }))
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

/// Checks the objects until `check_budget` raises an exception, which is returned as well.
///
/// Only the calling thread calls Python, because only it can handle signals. It stops the others.
fn all(
    table: &Table,
    model: &Model,
    parts: &[Vec<u32>],
    check_budget: Arc<Py<PyAny>>,
    first_violation: bool,
) -> (Vec<OnceLock<Found>>, Option<PyErr>) {
    static CORES: OnceLock<usize> = OnceLock::new();
    let found: Vec<OnceLock<Found>> = parts.iter().map(|_| OnceLock::new()).collect();
    let (next, stop) = (AtomicUsize::new(0), Arc::new(AtomicBool::new(false)));
    let work = |budget: &dyn Fn() -> Budget| -> PyResult<()> {
        let mut checked = Instant::now();
        loop {
            let place = next.fetch_add(1, Relaxed);
            let Some(rows) = parts.get(place) else { return Ok(()) };
            if place > 0 && checked.elapsed() > CHECK_EVERY {
                budget()()?;
                checked = Instant::now();
            }
            if let Some(result) = one(table, model, rows, budget())? {
                if found[place].get_or_init(|| result).proof.is_err() && first_violation {
                    next.store(parts.len(), Relaxed);
                }
            }
        }
    };
    let until_stopped = || -> Budget {
        let stop = stop.clone();
        Box::new(move || if stop.load(Relaxed) { Err(PyRuntimeError::new_err(())) } else { Ok(()) })
    };
    let of_python = || python_budget(check_budget.clone());
    if parts.len() < 2 || parts.iter().map(Vec::len).sum::<usize>() < PARALLEL_FROM {
        let error = work(&of_python).err();
        return (found, error);
    }
    let cores = *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from));
    let error = std::thread::scope(|scope| {
        // The channel closes when all other threads have ended.
        let (running, ended) = mpsc::channel::<()>();
        for _ in 1..cores.min(parts.len()) {
            let running = running.clone();
            let (work, until_stopped) = (&work, &until_stopped);
            let helper = move || drop((work(until_stopped), running));
            // Without further threads, this one does all the work.
            drop(std::thread::Builder::new().spawn_scoped(scope, helper));
        }
        drop(running);
        let mut result = work(&of_python);
        while result.is_ok()
            && ended.recv_timeout(CHECK_EVERY) == Err(mpsc::RecvTimeoutError::Timeout)
        {
            result = of_python()();
        }
        stop.store(true, Relaxed);
        result.err()
    });
    (found, error)
}

/// The order or the culprit, and the other fields of `Found`.
type Verdict = (Option<Order>, Option<Rows>, bool, u64, usize, u64);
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
    let check_budget = Arc::new(check_budget);
    let (parts, (found, error)) = py.detach(|| {
        let parts = by_key(table, &rows.rows);
        let found = all(table, &model, &parts, check_budget.clone(), first_violation);
        (parts, found)
    });
    let verdict = |it: Found| -> Verdict {
        let (order, culprit) = match it.proof {
            Ok(order) => (Some(Order(rows.with(order))), None),
            Err(row) => (None, Some(rows.with(vec![row]))),
        };
        (order, culprit, it.for_any_initial, it.visited, it.widest, it.search_ns)
    };
    let part = |(part, found): (Vec<u32>, OnceLock<Found>)| {
        let key = object_of(py, &table.values, table.key[part[0] as usize])?;
        Ok((key, rows.with(part), found.into_inner().map(verdict)))
    };
    let is_violated = |it: &OnceLock<Found>| it.get().is_some_and(|it| it.proof.is_err());
    let only = found.iter().position(|it| first_violation && is_violated(it));
    let (first, count) = only.map_or((0, parts.len()), |it| (it, 1));
    let parts = parts.into_iter().zip(found).skip(first).take(count);
    let parts = parts.map(part).collect::<PyResult<_>>()?;
    Ok(Some((parts, error)))
}
