//! Proves that no legal order passes a return, from only the events shortly before it.
//!
//! The proof chooses an *anchor*: a write that returned earlier. Every order that passes the return
//! contains the anchor, and the state after the anchor does not depend on what came before. The
//! excerpt allows everything that such an order can do from the anchor on:
//!
//! - Operations that returned before the anchor's call precede it. They are left out.
//! - Operations that were called after its return follow it. They stay as they are.
//! - Other writes stay as they are. If they precede the anchor, it overwrites their values.
//! - All remaining operations may precede or follow it. They become unanswered, so the excerpt
//!   does not need them but can use them. This includes every earlier unanswered operation.
//!
//! So if the excerpt has no legal order, the history has none, whatever its initial state is.
//! Near the beginning of the history there may be no anchor. Then the excerpt is a prefix.

use crate::excerpts::Excerpts;
use crate::problem::{Context, Kind, NONE, Solved};
use crate::{antichain, refute};
use pyo3::PyResult;

/// The number of events among which the proof looks for an anchor.
const MAX_SCANNED: usize = 8192;

/// The violation at `dead`, if it can prove that no legal order passes this return. The anchor
/// returns at least `distance` events before that operation's call. `width` is that of the beam.
pub fn prove(
    excerpts: &mut Excerpts,
    dead: u32,
    distance: usize,
    width: usize,
    context: &mut Context,
) -> PyResult<Option<Solved>> {
    let (whole, events) = (excerpts.whole, &excerpts.whole.events);
    let class = |event: u32| whole.classes[(event >> 1) as usize] as usize;
    let is_write = |event: u32| whole.kinds[class(event)] == Kind::Write;
    let call_of = |end: usize| {
        let call = events[..end].iter().rposition(|event| *event == events[end] - 1);
        call.expect("a call precedes its return")
    };
    let latest = call_of(dead as usize).saturating_sub(distance);
    let mut candidates = (0..latest).rev().take(MAX_SCANNED);
    let anchor = candidates.find(|end| events[*end] & 1 != 0 && is_write(events[*end]));
    let (call, end, initial) = match anchor {
        Some(end) => (call_of(end) as u32, end as u32, whole.to[class(events[end])]),
        None if latest <= MAX_SCANNED => (0, 0, whole.initial),
        None => return Ok(None),
    };
    // All answered operations from before this position have returned before the anchor's call.
    let oldest = call.saturating_sub(excerpts.longest);
    let unanswered = excerpts.unanswered.iter().copied().take_while(|position| *position < oldest);
    let (mut chosen, mut optional) = (Vec::new(), Vec::new());
    for position in unanswered.chain(oldest..=dead) {
        let event = events[position as usize];
        let returns = excerpts.ends[(event >> 1) as usize];
        if returns < call || (event & 1 != 0 && optional.contains(&(event >> 1))) {
            continue;
        }
        if position < end && returns != NONE && !is_write(event) {
            optional.push(event >> 1);
        }
        chosen.push(event);
    }
    let excerpt = excerpts.make(&chosen, initial).problem;
    let proven = refute::refuted(&excerpt, context)?.is_some()
        || antichain::search(&excerpt, &[width], context)?.is_ok_and(|it| it.order.is_err());
    let violation = Solved::violation(dead, whole.classes.len() as u64);
    Ok(proven.then_some(Solved { for_any_initial: anchor.is_some(), ..violation }))
}
