//! Confirms that a level holds, by running the transactions in a given order on a plain store
//! (`harness.checker.transactions.replay`).
//!
//! It uses no dependencies, so a bug in their derivation cannot make a history pass.

use super::facts::Kind;
use super::history::{History, Transaction};
use super::level::{Level, Reads};
use crate::clock::Clock;
use crate::history::steps::Action;
use crate::history::table::Outcome;
use crate::history::values::{NIL, Value};
use pyo3::PyResult;
use rustc_hash::FxHashMap;

/// When a transaction starts and commits. The first instant is 1, and 0 means never.
#[derive(Clone, Copy, Default)]
struct Span {
    start: u32,
    commit: u32,
}

/// Whether the transactions give their recorded answers in this order, and the level allows it.
///
/// A transaction that appears twice in `order` starts at the first place and commits at the second.
pub fn replays(
    history: &History,
    level: Level,
    order: &[u32],
    clock: &mut Clock,
) -> PyResult<bool> {
    let mut spans = vec![Span::default(); history.transactions.len()];
    for (place, now) in order.iter().zip(1..) {
        let span = &mut spans[*place as usize];
        *span = Span { start: if span.start == 0 { now } else { span.start }, commit: now };
    }
    let mut store = Store { history, keys: history.writes.iter().map(Versions::new).collect() };
    let mut latest_call = i64::MIN;
    for (place, now) in order.iter().zip(1..) {
        let (call, span) = (&history.transactions[*place as usize], spans[*place as usize]);
        if span.commit != now {
            continue;
        }
        clock.tick(call.steps.len())?;
        let is_late = call.outcome == Outcome::Ok && call.end < latest_call;
        latest_call = latest_call.max(call.start);
        if (is_late && level.keeps(Kind::Realtime)) || !store.run(call, span, level.reads) {
            return Ok(false);
        }
    }
    // At the other levels, `run` has compared the lists.
    let continues = level.reads != Reads::Anything
        || history.accesses().all(|it| store.of(it.step).values.starts_with(history.list(it.step)));
    Ok(continues && keeps_calls(history, level, &spans))
}

/// Whether the order has the right transactions, and keeps that of each process if it must.
fn keeps_calls(history: &History, level: Level, spans: &[Span]) -> bool {
    let mut last = FxHashMap::default();
    history.transactions.iter().zip(spans).all(|(call, span)| {
        if span.commit == 0 {
            return call.outcome != Outcome::Ok;
        }
        let previous = match call.outcome {
            Outcome::Fail => return false,
            Outcome::Ok => last.insert(call.process, span.commit),
            Outcome::Info => last.get(&call.process).copied(),
        };
        !level.keeps(Kind::Process) || previous < Some(span.start)
    })
}

/// All values that were written to a key, each with the instant of its commit.
struct Versions {
    values: Vec<Value>,
    commits: Vec<u32>,
}

impl Versions {
    fn new(writes: &u32) -> Self {
        let room = || Vec::with_capacity(*writes as usize);
        Versions { values: room(), commits: room() }
    }

    /// The number of values that were committed before an instant.
    #[inline]
    fn before(&self, instant: u32) -> usize {
        match self.commits.last() {
            Some(last) if *last >= instant => self.commits.partition_point(|it| *it < instant),
            _ => self.commits.len(),
        }
    }

    /// Whether the key had this number of values between two commits before `now`.
    fn is_version(&self, count: usize, now: u32) -> bool {
        count <= self.before(now)
            && (count == 0 || self.commits.get(count) != self.commits.get(count - 1))
    }

    fn register(&self, count: usize) -> Value {
        self.values[..count].last().map_or(NIL, |it| *it)
    }
}

struct Store<'a> {
    history: &'a History,
    keys: Vec<Versions>,
}

impl Store<'_> {
    #[inline]
    fn of(&self, step: u32) -> &Versions {
        &self.keys[self.history.key(step) as usize]
    }

    /// Runs a transaction at its commit. False if a read is wrong, or if another transaction has
    /// written one of its keys since its start.
    #[inline]
    fn run(&mut self, call: &Transaction, span: Span, reads: Reads) -> bool {
        let history = self.history;
        let has_answers = call.outcome == Outcome::Ok && reads != Reads::Anything;
        call.steps.clone().all(|step| {
            let Some(value) = history.written(step) else {
                return !has_answers || self.explains(step, span, reads);
            };
            let key = &mut self.keys[history.key(step) as usize];
            let was_changed =
                key.commits.last().is_some_and(|it| (span.start..span.commit).contains(it));
            key.values.push(value);
            key.commits.push(span.commit);
            !was_changed
        })
    }

    /// Whether a read returned a version that the level allows.
    #[inline]
    fn explains(&self, step: u32, span: Span, reads: Reads) -> bool {
        let key = self.of(step);
        let has_written = key.commits.last() == Some(&span.commit);
        let visible = match reads {
            _ if has_written => Some(key.values.len()),
            Reads::Snapshot => Some(key.before(span.start)),
            _ => None,
        };
        match (self.history.action(step), visible) {
            (Action::Read(value), Some(count)) if !self.history.has_lists => {
                key.register(count) == value
            }
            (Action::Read(value), None) if !self.history.has_lists => (0..=key.values.len())
                .rev()
                .any(|count| key.register(count) == value && key.is_version(count, span.commit)),
            _ => {
                let list = self.history.list(step);
                let length = list.len();
                visible.map_or_else(|| key.is_version(length, span.commit), |it| it == length)
                    && key.values.starts_with(list)
            }
        }
    }
}
