//! Chooses the search methods for a problem, and tries one after the other until one succeeds.

use crate::antichain::{self, BEAMS};
use crate::excerpts::Excerpts;
use crate::problem::{Context, Kind, Problem, Solved};
use crate::{local_proof, refute, wgl, windows, zones};
use pyo3::PyResult;

/// A method to find a legal order, or a return that no legal order passes. Each may give up.
#[derive(Clone, Copy)]
pub enum Method {
    /// The antichain search with the widths `BEAMS[first..last]`.
    Beams(usize, usize),
    /// The depth-first search. It gives up after this number of steps per event that it has
    /// reached.
    Walk(u64),
    /// The refutation. If it succeeds, other methods look for an earlier return that no order
    /// passes, among them a `Walk` with this number of steps.
    Refute(u64),
    /// The monitor for registers. It gives up only if a value is written twice, or if there are
    /// operations other than reads, writes and compare-and-set.
    Zones,
    /// The search of a long history in small windows. Only for registers.
    Windows,
}

use Method::{Beams, Refute, Walk, Windows, Zones};

/// The antichain search with all widths. It never gives up.
pub const ANTICHAIN: Method = Beams(0, BEAMS.len());
/// The depth-first search without a limit. It never gives up.
pub const WALK: Method = Walk(u64::MAX);

/// Up to this number of operations, choosing a method would take longer than a depth-first search.
const TINY: usize = 24;
/// Up to this number of operations, every method is fast.
const SHORT: usize = 256;
/// From this number of operations on, windows are faster than a beam through the whole history.
const LONG: usize = 4096;
/// Up to this number of operations open at the same time, the search in windows is fast.
const MAX_OPEN_IN_WINDOWS: usize = 48;
/// Up to this number of classes, the object can hardly have more than two states.
const FEW_CLASSES: usize = 4;
/// Up to this number of operations open at the same time, wider beams are fast as well.
const FEW_OPEN: usize = 16;
/// From this number of unanswered compare-and-set operations on, beams are slow: they carry a
/// configuration for each set of those operations that may have taken effect.
const MANY_UNANSWERED_CAS: usize = 10;

/// The methods to try for a problem, in this order.
///
/// - The monitor decides a register with unique values in a single pass.
/// - Windows are the fastest search for a long history of a register, and for a shorter one with
///   unanswered compare-and-set operations. They need writes to prove a violation.
/// - Otherwise a narrow beam is fastest if the model declares the kinds of its actions. It can
///   also prove that there is no order, which a depth-first search often cannot do in time.
/// - A wider beam is as fast if few operations are open at the same time, even if many are
///   unanswered. It is too slow if a hundred are open.
/// - A depth-first search finds orders if many unanswered compare-and-set operations use few
///   values. The antichain would have far too many configurations. A lock is an exception: it has
///   only two states, so a narrow beam is enough.
/// - A depth-first search is also the first method for queues and transactions, because the kinds
///   of their actions do not limit the number of configurations.
/// - The refutation quickly finds violations for which every beam would take too long.
pub fn suitable(problem: &Problem) -> Vec<Method> {
    if zones::writers(problem).is_some() {
        return vec![Zones];
    }
    let operations = problem.classes.len();
    if operations <= TINY {
        return vec![Walk(64), ANTICHAIN];
    }
    let short = operations <= SHORT;
    if problem.kinds.contains(&Kind::Other) {
        return vec![Walk(4), Walk(32), Walk(256), ANTICHAIN];
    }
    if problem.kinds.iter().any(|kind| matches!(kind, Kind::Query | Kind::Update)) {
        let first = if short { Beams(0, 1) } else { Walk(4) };
        return vec![first, Walk(4), ANTICHAIN];
    }
    let unanswered = problem.classes.iter().zip(&problem.returned).filter(|(_, ends)| !**ends);
    let kinds = unanswered.map(|(cls, _)| problem.kinds[*cls as usize]);
    let (unanswered, unanswered_cas) =
        kinds.fold((0, 0), |(all, cas), kind| (all + 1, cas + usize::from(kind == Kind::Cas)));
    let open = if short { 0 } else { problem.ends().1 };
    let windows = (operations >= LONG || (!short && unanswered_cas > 0))
        && open <= MAX_OPEN_IN_WINDOWS
        && problem.kinds.contains(&Kind::Write);
    let mut methods = Vec::from_iter(windows.then_some(Windows));
    if unanswered_cas >= MANY_UNANSWERED_CAS {
        let first = if problem.kinds.len() <= FEW_CLASSES { Beams(0, 1) } else { Walk(64) };
        methods.extend([first, Walk(64), Refute(256), Walk(128), ANTICHAIN]);
        return methods;
    }
    let walk = Walk(if unanswered_cas > 0 { 8 } else { 4 });
    let easy = short || (open <= FEW_OPEN && unanswered_cas == 0);
    let (first, later) = match (easy, unanswered > 0) {
        (false, _) => (Beams(0, 1), Beams(1, 3)),
        (true, false) => (Beams(0, 2), Beams(2, 3)),
        (true, true) => (Beams(1, 2), Beams(2, 3)),
    };
    methods.extend([first, walk, Refute(32), later, Walk(32), ANTICHAIN]);
    methods
}

/// The result of the first method that succeeds. None if all give up.
pub fn solve(
    problem: &Problem,
    context: &mut Context,
    methods: &[Method],
) -> PyResult<Option<Solved>> {
    for method in methods {
        let solved = match *method {
            Beams(first, last) => antichain::search(problem, &BEAMS[first..last], context)?.ok(),
            Windows => windows::search(problem, context)?,
            Walk(patience) => wgl::walk(problem, context, patience)?,
            Zones => match zones::decide(problem, context)? {
                // A local proof also shows that the initial state does not matter.
                Some(solved @ Solved { order: Err(dead), .. }) if problem.classes.len() >= LONG => {
                    local_proof::prove(&mut Excerpts::of(problem), dead, 64, 16, context)?
                        .or(Some(solved))
                }
                solved => solved,
            },
            Refute(patience) => {
                let Some(dead) = refute::refuted(problem, context)? else { continue };
                let methods = [Beams(0, 1), Walk(patience), Beams(1, 2)];
                let before = solve(&problem.before(dead), context, &methods)?;
                let visited = before.as_ref().map_or(0, |before| before.visited);
                let earlier = before.and_then(|before| before.order.err());
                Some(Solved::violation(earlier.unwrap_or(dead), visited))
            }
        };
        if solved.is_some() {
            return Ok(solved);
        }
    }
    Ok(None)
}
