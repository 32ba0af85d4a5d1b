//! Checks the limits of time and memory while the core runs without Python's global lock.

use pyo3::prelude::*;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How much work is done between two readings of the clock. A unit is about one step, one edge or
/// one comparison of two configurations.
const TICKS: usize = 16_384;
/// The time between two checks of the budget. A check takes Python's global lock.
pub const CHECK_EVERY: Duration = Duration::from_millis(4);

#[derive(Clone)]
pub struct Clock {
    budget: Arc<dyn Fn() -> PyResult<()> + Send + Sync>,
    work: usize,
    checked: Instant,
}

impl Clock {
    /// `budget` returns an error if the work has to stop.
    pub fn new(budget: impl Fn() -> PyResult<()> + Send + Sync + 'static) -> Self {
        Clock { budget: Arc::new(budget), work: 0, checked: Instant::now() }
    }

    /// A clock that handles signals, and calls a Python function.
    pub fn of_python(check_budget: Py<PyAny>) -> Self {
        Clock::new(move || {
            Python::attach(|py| {
                py.check_signals()?;
                check_budget.bind(py).call0().map(drop)
            })
        })
    }

    /// Counts work. Returns an error if a limit was reached.
    #[inline(always)]
    pub fn tick(&mut self, work: usize) -> PyResult<()> {
        self.work += work;
        if self.work < TICKS {
            return Ok(());
        }
        self.check()
    }

    #[cold]
    fn check(&mut self) -> PyResult<()> {
        self.work = 0;
        self.check_if_due()
    }

    /// Checks the budget if the last check is long enough ago.
    pub fn check_if_due(&mut self) -> PyResult<()> {
        if self.checked.elapsed() >= CHECK_EVERY {
            (self.budget)()?;
            self.checked = Instant::now();
        }
        Ok(())
    }

    /// A clock with the same budget, which starts now.
    pub fn restarted(&self) -> Self {
        Clock { checked: Instant::now(), ..self.clone() }
    }
}
