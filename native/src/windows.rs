//! Searches a long history of a register one *window* at a time.
//!
//! The search finds a legal order for a few hundred events, and keeps the beginning of that order.
//! The next window starts in the state after it. Windows overlap, so the part that is kept has also
//! been tried with the events that follow it. Time and memory are linear in the length of the
//! history, and a difficult place needs a wider beam only there.
//!
//! What is kept is a guess, so a window without an order proves nothing. But it shows that there is
//! a legal order up to the return at which it failed. If `local_proof` shows that no order passes
//! this return, it is the first such return. Otherwise the search takes back some windows and tries
//! again with more effort, and finally gives up.

use crate::antichain;
use crate::excerpts::{Excerpt, Excerpts};
use crate::problem::{Context, NONE, Problem, Solved};
use crate::{greedy, local_proof};
use pyo3::PyResult;

/// The smallest number of events from one cut to the next.
const STRIDE: usize = 384;
/// A window has this many further events after all operations that are open at its cut.
const MARGIN: usize = 32;
/// The largest number of operations between two checkpoints. Most windows add fewer.
const CHECKPOINT_EVERY: usize = 256;

/// Something that the search tries for a window.
enum Attempt {
    /// Searches greedily, and leaves all unanswered operations to later windows that may need them.
    Answered,
    /// Searches greedily. The window also gets this number of earlier unanswered operations.
    Greedy(usize),
    /// Searches with this number of earlier unanswered operations, and a beam of this width.
    Beam(usize, usize),
    /// Tries `local_proof` with this distance, and a beam of this width.
    Proof(usize, usize),
    /// Goes back by this number of checkpoints, so that the window begins earlier.
    Back(usize),
}

use Attempt::{Answered, Back, Beam, Greedy, Proof};

const ALL: usize = usize::MAX;

/// The attempts for each window, until one succeeds.
#[rustfmt::skip]
const ATTEMPTS: &[Attempt] = &[
    Answered, Greedy(2), Greedy(24), Beam(8, 8),
    Back(1), Greedy(8), Proof(0, 16), Beam(0, 64),
    Beam(ALL, 8), Proof(64, 64), Beam(2, 256),
    Back(4), Greedy(8), Beam(ALL, 16), Proof(512, 256), Beam(2, 1024),
    Back(16), Beam(ALL, 64), Proof(4096, 256),
];

/// The beginning of a legal order.
#[derive(Clone, Copy)]
struct Checkpoint {
    /// The number of operations in it, and the state after them.
    length: usize,
    state: u32,
    /// It contains all answered operations that were called before this position.
    start: usize,
}

struct Windows<'a> {
    excerpts: Excerpts<'a>,
    order: Vec<u32>,
    /// Operation → whether it is in `order`.
    done: Vec<bool>,
    /// The last one describes the whole of `order`.
    checkpoints: Vec<Checkpoint>,
}

/// Searches for a legal order, or for the first return that none passes. None if it gives up.
pub fn search(problem: &Problem, context: &mut Context) -> PyResult<Option<Solved>> {
    if !problem.is_register() {
        return Ok(None);
    }
    let count = problem.classes.len();
    let mut windows = Windows {
        excerpts: Excerpts::of(problem),
        order: Vec::with_capacity(count),
        done: vec![false; count],
        checkpoints: vec![Checkpoint { length: 0, state: problem.initial, start: 0 }],
    };
    let mut cut = 0;
    'windows: while cut < problem.events.len() {
        let end;
        (cut, end) = windows.next_bounds(cut);
        // There is a legal order up to this return.
        let mut reached = 0;
        for attempt in ATTEMPTS {
            let (unanswered, width) = match *attempt {
                Answered => (None, None),
                Greedy(unanswered) => (Some(unanswered), None),
                Beam(unanswered, width) => (Some(unanswered), Some(width)),
                Back(count) => {
                    windows.take_back(count);
                    continue;
                }
                Proof(distance, width) => {
                    let excerpts = &mut windows.excerpts;
                    let proven = local_proof::prove(excerpts, reached, distance, width, context)?;
                    if proven.is_some() {
                        return Ok(proven);
                    }
                    continue;
                }
            };
            let window = windows.excerpt(end, unanswered);
            let found = match width {
                None => greedy::order(&window.problem, context)?,
                Some(width) => {
                    antichain::search(&window.problem, &[width], context)?.and_then(|it| it.order)
                }
            };
            match found {
                Ok(order) => {
                    windows.keep(&window, &order, cut);
                    continue 'windows;
                }
                Err(0) => {}
                Err(at) => reached = reached.max(windows.excerpts.ends[window.original_at(at)]),
            }
        }
        return Ok(None);
    }
    Ok(Some(Solved::legal(windows.order, count as u64)))
}

impl Windows<'_> {
    fn last(&self) -> Checkpoint {
        self.checkpoints[self.checkpoints.len() - 1]
    }

    /// The positions at which the next window is cut, and at which it ends. The order is kept up to
    /// the cut. All answered operations that are open at the cut return within the window.
    fn next_bounds(&self, last_cut: usize) -> (usize, usize) {
        let (events, start) = (&self.excerpts.whole.events, self.last().start);
        let mut end = 0;
        for (cut, event) in events.iter().enumerate().skip(start) {
            // The window grows until the overlap is a small part of it.
            if cut >= last_cut + STRIDE && end <= cut + (cut - last_cut) / 4 {
                return (cut, events.len().min(end.max(cut) + MARGIN));
            }
            match self.excerpts.ends[(event >> 1) as usize] {
                NONE => {}
                returns => end = end.max(returns as usize + 1),
            }
        }
        (events.len(), events.len())
    }

    /// The window up to `end`, without the operations that are in the order. It also gets the
    /// latest unanswered operations from before its start, at most this number. With None it gets
    /// no unanswered operations at all.
    fn excerpt(&mut self, end: usize, unanswered: Option<usize>) -> Excerpt {
        let Checkpoint { state, start, .. } = self.last();
        let (whole, calls) = (self.excerpts.whole, &self.excerpts.unanswered);
        let is_offered = |event: &u32| {
            let operation = (event >> 1) as usize;
            !self.done[operation] && (unanswered.is_some() || whole.returned[operation])
        };
        let calls = &calls[..calls.partition_point(|call| (*call as usize) < start)];
        let latest = calls.iter().rev().map(|call| whole.events[*call as usize]);
        let mut chosen: Vec<u32> =
            latest.filter(is_offered).take(unanswered.unwrap_or(0)).collect();
        chosen.reverse();
        chosen.extend(whole.events[start..end].iter().copied().filter(is_offered));
        self.excerpts.make(&chosen, state)
    }

    /// Keeps the order of a window up to the last operation that returns before the cut.
    fn keep(&mut self, window: &Excerpt, order: &[u32], cut: usize) {
        let Checkpoint { mut state, mut start, .. } = self.last();
        let (whole, ends) = (self.excerpts.whole, &self.excerpts.ends);
        let original = |one: &u32| window.originals[*one as usize] as usize;
        let last = order.iter().rposition(|one| (ends[original(one)] as usize) < cut);
        for chunk in order[..last.map_or(0, |last| last + 1)].chunks(CHECKPOINT_EVERY) {
            for operation in chunk.iter().map(original) {
                self.order.push(operation as u32);
                self.done[operation] = true;
                let to = whole.to[whole.classes[operation] as usize];
                state = if to == NONE { state } else { to };
            }
            let is_missing = |operation: usize| whole.returned[operation] && !self.done[operation];
            while start < cut && !is_missing((whole.events[start] >> 1) as usize) {
                start += 1;
            }
            self.checkpoints.push(Checkpoint { length: self.order.len(), state, start });
        }
    }

    /// Shortens the order by this number of checkpoints.
    fn take_back(&mut self, count: usize) {
        self.checkpoints.truncate(self.checkpoints.len().saturating_sub(count).max(1));
        for operation in self.order.drain(self.last().length..) {
            self.done[operation as usize] = false;
        }
    }
}
