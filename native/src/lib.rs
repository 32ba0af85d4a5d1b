//! `quorum_harness_native`: reads histories, and checks their consistency and isolation.

mod antichain;
mod clock;
mod configs;
mod excerpts;
mod greedy;
mod groups;
mod history;
mod judge;
mod levels;
mod local_proof;
mod masks;
mod methods;
mod models;
mod monitors;
mod number_map;
mod open_operations;
mod problem;
mod read;
mod refute;
mod steps;
mod transactions;
mod wgl;
mod windows;
mod witness;
mod zones;

use crate::clock::Clock;
use crate::methods::Method;
use crate::problem::{Context, Kind, NONE, Problem, Transitions, python_transitions};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

/// The version of the interface to `harness.checker.search.native`, which must have the same
/// number.
const INTERFACE: u32 = 17;

/// Copies the numbers of a `harness.checker.search.problem.Problem`, and gets its transitions.
/// Returns a ValueError if the numbers are not consistent.
fn copy_problem(problem: &Bound<'_, PyAny>) -> PyResult<(Problem, Transitions)> {
    let states = |name: &str| -> PyResult<Vec<u32>> {
        let states: Vec<i64> = problem.getattr(name)?.extract()?;
        states.into_iter().map(state).collect()
    };
    let kinds: Vec<u8> = problem.getattr("kinds")?.extract()?;
    let kinds: Option<Vec<Kind>> = kinds.into_iter().map(Kind::from_number).collect();
    let copy = Problem {
        classes: problem.getattr("classes")?.extract()?,
        returned: problem.getattr("returned")?.extract()?,
        events: problem.getattr("events")?.extract()?,
        kinds: kinds.ok_or_else(|| PyValueError::new_err("unknown kind"))?,
        at: states("at")?,
        to: states("to")?,
        initial: problem.getattr("initial")?.extract()?,
        mute: state(problem.getattr("mute")?.extract()?)?,
        commutes: problem.getattr("commutes")?.extract()?,
    };
    match copy.inconsistency() {
        Some(reason) => Err(PyValueError::new_err(reason)),
        None => Ok((copy, python_transitions(problem.getattr("table")?.getattr("next")?.unbind()))),
    }
}

/// Converts a state's number from Python, where -1 means that there is none.
fn state(number: i64) -> PyResult<u32> {
    if number == -1 {
        return Ok(NONE);
    }
    u32::try_from(number).map_err(|_| PyValueError::new_err("state out of range"))
}

type Solution = (Option<Vec<u32>>, Option<u32>, u64, usize);

/// Searches for a legal order. Returns the fields of `harness.checker.search.problem.Solution`:
/// (order, dead, visited, widest).
///
/// `only` selects a single method: `antichain`, `walk`, `refute`, `windows` or `zones`. Only the
/// first two always decide. With the others, both `order` and `dead` may be None. By default the
/// methods that suit the problem are tried one after the other.
#[pyfunction]
#[pyo3(signature = (problem, check_budget, only=None))]
fn search(
    py: Python<'_>,
    problem: &Bound<'_, PyAny>,
    check_budget: Py<PyAny>,
    only: Option<&str>,
) -> PyResult<Solution> {
    let (problem, transitions) = copy_problem(problem)?;
    let methods = match only {
        None => methods::suitable(&problem),
        Some("antichain") => vec![methods::ANTICHAIN],
        Some("walk") => vec![methods::WALK],
        Some("refute") => vec![Method::Refute(1)],
        Some("windows") => vec![Method::Windows],
        Some("zones") => vec![Method::Zones],
        Some(_) => return Err(PyValueError::new_err("unknown method")),
    };
    let mut context = Context::new(transitions, Clock::of_python(check_budget), &problem);
    let solved = py.detach(|| methods::solve(&problem, &mut context, &methods))?;
    let Some(solved) = solved else { return Ok((None, None, 0, 0)) };
    let dead = solved.order.as_ref().err().copied();
    Ok((solved.order.ok(), dead, solved.visited, solved.widest))
}

#[pymodule]
fn quorum_harness_native(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("INTERFACE", INTERFACE)?;
    module.add_class::<history::rows::Rows>()?;
    module.add_class::<read::Recording>()?;
    module.add_function(wrap_pyfunction!(judge::judge, module)?)?;
    module.add_class::<levels::Levels>()?;
    module.add_class::<transactions::Transactions>()?;
    module.add_function(wrap_pyfunction!(search, module)?)
}
