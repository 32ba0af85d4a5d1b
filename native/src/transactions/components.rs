//! Finds the strongly connected components of a graph, by Tarjan's algorithm without recursion.

use super::graph::View;
use crate::clock::Clock;
use pyo3::PyResult;

const CLOSED: u32 = u32::MAX;

pub struct Components {
    /// For each node, a number for its component. 0 if the node is on no cycle.
    pub numbers: Vec<u32>,
    /// The nodes that are on a cycle, sorted.
    pub cyclic: Vec<u32>,
}

/// The components, and an order of the nodes that respects all edges if there is no cycle.
///
/// `outer` are the components of a level that sees all edges of this one, and has one node for each
/// place. Then only the places on its cycles are visited, so the order is incomplete.
pub fn components(
    view: View,
    outer: Option<&Components>,
    clock: &mut Clock,
) -> PyResult<(Components, Vec<u32>)> {
    let mut found = Components { numbers: vec![0; view.nodes()], cyclic: Vec::new() };
    // For each node on the stack, the lowest depth that it reaches. Depths begin with 1.
    let mut low = vec![0; view.nodes()];
    let (mut order, mut stack, mut path) = (Vec::new(), Vec::new(), Vec::new());
    let is_wanted =
        |node: u32| outer.is_none_or(|it| it.numbers[(node >> view.shift) as usize] != 0);
    for place in outer.map_or(&view.graph.commits, |it| &it.cyclic) {
        let mut node = view.commit(*place);
        if low[node as usize] != 0 {
            continue;
        }
        stack.push(node);
        low[node as usize] = 1;
        let (mut depth, mut lowest, mut earlier) = (1, 1, view.before(node));
        loop {
            if let Some(other) = earlier.next() {
                if low[other as usize] != 0 {
                    lowest = lowest.min(low[other as usize]);
                } else if is_wanted(other) {
                    path.push((node, depth, lowest, earlier));
                    stack.push(other);
                    (node, depth, earlier) = (other, stack.len() as u32, view.before(other));
                    (low[node as usize], lowest) = (depth, depth);
                }
                continue;
            }
            clock.tick(4)?;
            low[node as usize] = lowest;
            if lowest == depth {
                let members = &stack[depth as usize - 1..];
                members.iter().for_each(|it| low[*it as usize] = CLOSED);
                if members.len() > 1 {
                    members.iter().for_each(|it| found.numbers[*it as usize] = node + 1);
                    found.cyclic.extend_from_slice(members);
                }
                stack.truncate(depth as usize - 1);
                order.push(node);
            }
            let reached = low[node as usize];
            let Some(caller) = path.pop() else { break };
            (node, depth, lowest, earlier) = caller;
            lowest = lowest.min(reached);
        }
    }
    found.cyclic.sort_unstable();
    Ok((found, order))
}
