//! The edges for the orders of calls: that of each process, and real time.
//!
//! A transaction leads to a point in time after its return. Each point leads to the next one, and
//! to the transactions that are called in between. So the number of edges is linear.

use super::facts::Kind;
use super::graph::Reason;
use super::history::History;
use crate::groups::Groups;
use crate::history::table::Outcome;
use rustc_hash::FxHashMap;

/// The edges to each transaction and then to each point, and the committed transactions in the
/// order of their returns.
pub fn order_of_calls(history: &History, committed: &[bool]) -> (Groups<Reason>, Vec<u32>) {
    let calls = history.transactions.iter().zip(0..);
    let ends = calls.clone().filter(|(_, at)| committed[*at as usize]);
    let mut ends: Vec<(i64, u32)> = ends.map(|(it, at)| (it.end.max(it.start), at)).collect();
    ends.sort_by_key(|it| it.0);
    let commits = ends.iter().map(|it| it.1).collect();
    ends.retain(|it| history.outcome(it.1) == Outcome::Ok);
    let reason = |kind| move |before| Reason { before, kind, key: 0, assumed: false };
    let point_before = |count: usize| count.checked_sub(1).map(|it| (committed.len() + it) as u32);
    let (mut reasons, mut last) = (Groups::empty(), FxHashMap::default());
    // Each point is the range of the returns that lead to it.
    let (mut points, mut returned) = (Vec::new(), 0);
    for (call, place) in calls {
        if !committed[place as usize] {
            reasons.push([]);
            continue;
        }
        // A call with an unknown outcome may commit after the later calls of its process.
        let previous = match call.outcome {
            Outcome::Ok => last.insert(call.process, place),
            _ => last.get(&call.process).copied(),
        };
        let new = ends[returned..].iter().take_while(|it| it.0 < call.start).count();
        if new > 0 {
            points.push(returned as u32..(returned + new) as u32);
            returned += new;
        }
        let point = point_before(points.len()).map(reason(Kind::Realtime));
        reasons.push(previous.map(reason(Kind::Process)).into_iter().chain(point));
    }
    for (number, returns) in points.into_iter().enumerate() {
        let before = point_before(number).into_iter().chain(returns.map(|it| ends[it as usize].1));
        reasons.push(before.map(reason(Kind::Realtime)));
    }
    (reasons, commits)
}
