//! Decides the consistency levels that are weaker than linearizability, for one object.
//!
//! `harness.checker.levels` does the same in Python.

mod bits;
mod history;
mod order;
mod precedences;
mod search;
mod suspects;
mod versions;

use crate::clock::Clock;
use crate::history::rows::Rows;
use crate::models::{Builtin, Model};
use crate::problem::{Context, Problem, Transitions};
use history::History;
use order::Index;
use precedences::{Precedences, Rule};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::sync::{Arc, Mutex, OnceLock};
use versions::Versions;

enum Answer {
    Satisfied,
    /// With a few operations that probably show the violation.
    Violated(Vec<u32>),
    Unknown,
}

/// The history of one object, for which several levels can be decided.
#[pyclass(frozen)]
pub struct Levels {
    history: History,
    transitions: Arc<Mutex<Transitions>>,
    versions: OnceLock<Option<Versions>>,
    index: OnceLock<Index>,
}

impl Levels {
    /// `processes` has the process of each operation of the problem. The problem must be
    /// consistent, and its operations must be in order of call.
    pub fn new(problem: Problem, processes: Vec<u32>, transitions: Transitions) -> Self {
        let history = History::new(problem, processes);
        let transitions = Arc::new(Mutex::new(transitions));
        Levels { history, transitions, versions: OnceLock::new(), index: OnceLock::new() }
    }

    fn answer(&self, rules: &[Rule], context: &mut Context, patience: u64) -> PyResult<Answer> {
        let history = &self.history;
        let versions = self.versions.get_or_init(|| Versions::new(history));
        if let Some(versions) = versions {
            if let Some(cycle) = versions.cycle(history, rules, context)? {
                return Ok(Answer::Violated(cycle));
            }
            if versions.is_complete {
                return Ok(Answer::Satisfied);
            }
        }
        let precedences = Precedences::new(history, rules, |_| true);
        let refused = versions.as_ref().and_then(|it| it.wrongly_refused(history, &precedences));
        if let Some(operations) = refused {
            return Ok(Answer::Violated(operations));
        }
        let index = self.index.get_or_init(|| Index::new(history));
        Ok(match search::search(history, index, &precedences, context, patience)? {
            Answer::Violated(near) => Answer::Violated(suspects::with_predecessors(history, near)),
            other => other,
        })
    }
}

#[pymethods]
impl Levels {
    /// Copies a `harness.checker.search.problem.Problem`.
    #[new]
    fn from_python(problem: &Bound<'_, PyAny>, processes: Vec<u32>) -> PyResult<Self> {
        let (problem, transitions) = crate::copy_problem(problem)?;
        if processes.len() != problem.classes.len() {
            return Err(PyValueError::new_err("classes and processes have different lengths"));
        }
        Ok(Levels::new(problem, processes, transitions))
    }

    /// Converts the operations of a register or a counter. Also returns the operations of the problem. None if
    /// Python has to convert them.
    #[staticmethod]
    fn of(rows: &Rows, builtin: Builtin) -> Option<(Levels, Rows)> {
        let table = &rows.table;
        let model = Model::new(builtin, table).filter(|it| it.knows(table, &rows.rows))?;
        let fits = model.is_counter() || model.is_register(table, &rows.rows);
        let posed = fits.then(|| model.pose(table, &rows.rows))??;
        let processes = posed.rows.iter().map(|row| table.process[*row as usize]).collect();
        Some((Levels::new(posed.problem, processes, posed.transitions), rows.with(posed.rows)))
    }

    /// Whether there are only reads, writes and compare-and-sets.
    #[getter]
    fn is_register(&self) -> bool {
        self.history.is_register
    }

    /// Whether a legal order satisfies the rules. None if the search gave up, which it does after
    /// `patience` steps without progress.
    ///
    /// If a register violates the rules, the second result has the positions of a few operations
    /// that probably show it, with the writes that they read from. Otherwise it is empty.
    fn decide(
        &self,
        py: Python<'_>,
        rules: Vec<Rule>,
        check_budget: Py<PyAny>,
        patience: Option<u64>,
    ) -> PyResult<(Option<bool>, Vec<u32>)> {
        let history = &self.history;
        let shared = self.transitions.clone();
        let transitions: Transitions = Box::new(move |state, class, after| {
            shared.lock().expect("no transition has panicked")(state, class, after)
        });
        let mut context =
            Context::new(transitions, Clock::of_python(check_budget), &history.problem);
        py.detach(|| {
            Ok(match self.answer(&rules, &mut context, patience.unwrap_or(u64::MAX))? {
                Answer::Satisfied => (Some(true), Vec::new()),
                Answer::Violated(near) if history.is_register => {
                    (Some(false), suspects::with_sources(history, near))
                }
                Answer::Violated(_) => (Some(false), Vec::new()),
                Answer::Unknown => (None, Vec::new()),
            })
        })
    }
}
