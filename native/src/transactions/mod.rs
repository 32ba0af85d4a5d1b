//! Decides isolation levels of transactions on lists and registers.
//!
//! `harness.checker.transactions` defines the analysis, and the modules here have the same names.
//! Its module `compiled` chooses the levels and names the violations.

mod analysis;
mod calls;
mod components;
mod conversion;
mod cycles;
mod examples;
mod facts;
mod graph;
mod history;
mod level;
mod lists;
mod registers;
mod replay;
mod shortcuts;
mod threads;
mod write_orders;
mod writes;

use self::analysis::{Analysis, Proof};
use self::examples::Examples;
use self::facts::{Edge, Kind};
use self::history::History;
use self::level::{Level, Reads};
use crate::clock::Clock;
use crate::history::objects::object_of;
use crate::history::rows::Rows;
use crate::history::table::Outcome;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

type Object<'py> = Bound<'py, PyAny>;
/// The name, the transactions, the key, the value, and the number of further such flaws.
type ShownFlaw<'py> = (String, Vec<u32>, Object<'py>, Object<'py>, usize);
/// The edges, the other transactions that they need, and the number of further such cycles.
type ShownCycle<'py> = (Vec<(u32, u32, &'static str, Option<Object<'py>>, bool)>, Vec<u32>, usize);

/// A history with its facts. `quorum_harness_native.pyi` explains the interface.
#[pyclass]
pub struct Transactions {
    rows: Rows,
    analyses: Analyses,
    /// Whether each transaction is part of a violation that was counted.
    used: Vec<bool>,
}

struct Analyses {
    main: Analysis,
    /// For read uncommitted, where a write that was read may still have aborted.
    weak: Option<Analysis>,
}

impl Analyses {
    fn has_weak(&self) -> bool {
        self.main.history.has_lists && self.main.facts.saw_unconfirmed
    }

    fn of(&mut self, reads: Reads) -> PyResult<&mut Analysis> {
        if reads != Reads::Anything || !self.has_weak() {
            return Ok(&mut self.main);
        }
        let made = || Analysis::new(self.main.history.only_acknowledged(), self.main.clock.clone());
        let weak = self.weak.take().map_or_else(made, Ok)?;
        Ok(self.weak.insert(weak))
    }
}

#[pymethods]
impl Transactions {
    #[staticmethod]
    fn of(py: Python, operations: Object, check_budget: Py<PyAny>) -> PyResult<Option<Self>> {
        let rows = match operations.cast::<Rows>() {
            Ok(rows) => Some(rows.get().clone()),
            Err(_) => conversion::rows_of(&operations.extract::<Vec<_>>()?),
        };
        let clock = Clock::of_python(check_budget);
        py.detach(|| {
            let Some((history, rows)) = rows.as_ref().and_then(History::of).zip(rows) else {
                return Ok(None);
            };
            let used = vec![false; history.transactions.len()];
            let analyses = Analyses { main: Analysis::new(history, clock)?, weak: None };
            Ok(Some(Transactions { rows, analyses, used }))
        })
    }

    #[getter]
    fn has_lists(&self) -> bool {
        self.analyses.main.history.has_lists
    }

    #[getter]
    fn has_weak_facts(&self) -> bool {
        self.analyses.has_weak()
    }

    #[getter]
    fn repeated(&self) -> Option<(u32, u32)> {
        self.analyses.main.facts.repeated
    }

    fn figures(&self) -> (usize, usize, usize) {
        let Analysis { history, facts, .. } = &self.analyses.main;
        let calls = history.transactions.iter().zip(&facts.committed);
        let left_out = calls.filter(|(it, committed)| it.outcome == Outcome::Info && !**committed);
        (facts.chains.len(), left_out.count(), facts.reads_of_writes)
    }

    fn flaws<'py>(
        &mut self,
        py: Python<'py>,
        weak: bool,
        most: usize,
    ) -> PyResult<Vec<ShownFlaw<'py>>> {
        let reads = if weak { Reads::Anything } else { Reads::Committed };
        let Analysis { history, facts, .. } = py.detach(|| self.analyses.of(reads))?;
        let mut examples = Examples::new(most);
        for flaw in facts.flaws.iter().filter(|it| !weak || it.name.breaks_read_uncommitted()) {
            let concerned = flaw.transactions.iter().take(if flaw.name.is_loss() { 0 } else { 2 });
            concerned.for_each(|it| self.used[*it as usize] = true);
            examples.add(flaw.name, flaw);
        }
        let object = |value| object_of(py, &self.rows.table.values, value);
        let shown = examples.kept.into_iter().map(|(it, further)| {
            let (key, value) = (object(history.names[it.key as usize])?, object(it.value)?);
            Ok((format!("{:?}", it.name), it.transactions.clone(), key, value, further))
        });
        shown.collect()
    }

    fn prove<'py>(
        &mut self,
        level: Object<'py>,
        effort: usize,
    ) -> PyResult<(&'static str, Bound<'py, PyBytes>)> {
        let (py, level) = (level.py(), Level::of(&level)?);
        let proof = py.detach(|| self.analyses.of(level.reads)?.prove(level, effort))?;
        let (word, order) = match proof {
            Proof::Order(order) => ("order", order),
            Proof::Cycle => ("cycle", Vec::new()),
            Proof::Impossible => ("impossible", Vec::new()),
            Proof::Undecided => ("undecided", Vec::new()),
        };
        let index = |place: &u32| self.rows.table.index[self.rows.rows[*place as usize] as usize];
        let indexes = PyBytes::new_with(py, 8 * order.len(), |bytes| {
            let places = bytes.as_chunks_mut::<8>().0.iter_mut().zip(&order);
            places.for_each(|(bytes, place)| bytes.copy_from_slice(&index(place).to_ne_bytes()));
            Ok(())
        })?;
        Ok((word, indexes))
    }

    fn cycles<'py>(
        &mut self,
        level: Object<'py>,
        effort: usize,
        most: usize,
    ) -> PyResult<(Vec<ShownCycle<'py>>, bool)> {
        let (py, level) = (level.py(), Level::of(&level)?);
        let mut examples = Examples::new(most);
        let complete = py.detach(|| {
            let search = self.analyses.of(level.reads)?.search(level.shape)?;
            let Some(mut search) = search else { return Ok(true) };
            search.disjoint(&mut self.used, effort, |cycle| {
                examples.add(cycle.iter().map(|it| it.kind).collect::<Vec<_>>(), cycle);
                true
            })
        })?;
        let shown = examples.kept.iter().map(|(it, further)| self.shown(py, level, it, *further));
        Ok((shown.collect::<PyResult<_>>()?, complete))
    }

    fn shortest<'py>(
        &mut self,
        level: Object<'py>,
        effort: usize,
    ) -> PyResult<Option<ShownCycle<'py>>> {
        let (py, level) = (level.py(), Level::of(&level)?);
        let cycle = py.detach(|| self.analyses.of(level.reads)?.shortest(level.shape, effort))?;
        cycle.map(|it| self.shown(py, level, &it, 0)).transpose()
    }
}

impl Transactions {
    fn shown<'py>(
        &mut self,
        py: Python<'py>,
        level: Level,
        cycle: &[Edge],
        further: usize,
    ) -> PyResult<ShownCycle<'py>> {
        let Analysis { history, facts, .. } = self.analyses.of(level.reads)?;
        let edges = cycle.iter().map(|it| {
            let key = || object_of(py, &self.rows.table.values, history.names[it.key as usize]);
            let key = (!it.kind.is_of_calls()).then(key).transpose()?;
            Ok((it.before, it.after, Kind::NAMES[it.kind as usize], key, it.assumed))
        });
        let needed = cycle.iter().flat_map(|it| facts.needed_for(it, history)).collect();
        Ok((edges.collect::<PyResult<_>>()?, needed, further))
    }
}
