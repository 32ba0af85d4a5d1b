//! Finds short cycles in the graph of a level (`harness.checker.transactions.cycles`).

use super::components::Components;
use super::facts::{Edge, Kind};
use super::graph::View;
use super::history::History;
use super::shortcuts::with_shortcuts;
use crate::clock::Clock;
use pyo3::PyResult;

/// The search looks for cycles up to each of these lengths in turn, so short ones come first.
const LENGTHS: [u32; 6] = [2, 3, 4, 6, 10, u32::MAX];
/// Python could not shrink a much longer cycle in time.
const LONG: usize = 50;

pub struct CycleSearch<'a> {
    view: View<'a>,
    history: &'a History,
    components: &'a Components,
    /// For each node that the current search has reached, one more than the node after it.
    following: Vec<u32>,
    reached: Vec<u32>,
    /// The number of edges that all searches have followed.
    steps: usize,
    clock: Clock,
}

impl<'a> CycleSearch<'a> {
    pub fn new(view: View<'a>, history: &'a History, found: &'a Components, clock: Clock) -> Self {
        let (following, reached) = (vec![0; view.nodes()], Vec::new());
        CycleSearch { view, history, components: found, following, reached, steps: 0, clock }
    }

    /// The nodes of transactions that are on a cycle.
    fn starts(&self) -> &'a [u32] {
        let nodes = (self.history.transactions.len() as u32) << self.view.shift;
        &self.components.cyclic[..self.components.cyclic.partition_point(|it| *it < nodes)]
    }

    /// Passes cycles without the transactions in `used` to `found`, as long as it returns true.
    /// Those of each cycle become used. Returns whether all transactions were tried.
    pub fn disjoint(
        &mut self,
        used: &mut [bool],
        effort: usize,
        mut found: impl FnMut(Vec<Edge>) -> bool,
    ) -> PyResult<bool> {
        let starts = self.starts();
        for (length, start) in LENGTHS.iter().flat_map(|it| starts.iter().map(move |at| (it, at))) {
            if self.steps > effort {
                return Ok(false);
            }
            if let Some(cycle) = self.through(*start, *length, used)? {
                cycle.iter().for_each(|it| used[it.before as usize] = true);
                if !found(cycle) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// The shortest cycle that the search finds. None only if there is no cycle.
    pub fn shortest(&mut self, effort: usize) -> PyResult<Option<Vec<Edge>>> {
        let (mut first, mut used) = (None, vec![false; self.history.transactions.len()]);
        self.disjoint(&mut used, effort, |it| first.replace(it).is_some())?;
        match (first, self.starts().first()) {
            (None, Some(start)) => self.through(*start, u32::MAX, &[]),
            (first, _) => Ok(first),
        }
    }

    /// The shortest cycle through a node, by a breadth-first search against the edges.
    fn through(
        &mut self,
        start: u32,
        mut length: u32,
        used: &[bool],
    ) -> PyResult<Option<Vec<Edge>>> {
        let (view, numbers) = (self.view, &self.components.numbers);
        let is_used = |node: u32| used.get((node >> view.shift) as usize) == Some(&true);
        if is_used(start) {
            return Ok(None);
        }
        self.reached.drain(..).for_each(|it| self.following[it as usize] = 0);
        self.reached.push(start);
        let mut layer = 0..1;
        while !layer.is_empty() && length > 0 {
            length -= 1;
            for place in layer.clone() {
                let node = self.reached[place];
                self.clock.tick(4)?;
                for other in view.before(node) {
                    self.steps += 1;
                    if other == start {
                        return Ok(Some(self.edges(start, node)));
                    }
                    let is_new = length > 0 && self.following[other as usize] == 0;
                    if is_new
                        && numbers[other as usize] == numbers[start as usize]
                        && !is_used(other)
                    {
                        self.following[other as usize] = node + 1;
                        self.reached.push(other);
                    }
                }
            }
            layer = layer.end..self.reached.len();
        }
        Ok(None)
    }

    /// The edges of the cycle that leads from `start` to `second`, and from there back to `start`.
    fn edges(&self, start: u32, second: u32) -> Vec<Edge> {
        let next = |it: &u32| Some(self.following[*it as usize] - 1).filter(|it| *it != start);
        let mut path = vec![start];
        path.extend(std::iter::successors(Some(second), next));
        if self.view.shift == 1 {
            remove_detours(&mut path);
        }
        let before = path.iter().cycle().skip(path.len() - 1);
        let edges =
            before.zip(&path).filter_map(|(earlier, later)| self.view.edge(*earlier, *later));
        let edges = joined(edges.map(|it| self.plainest(it)).collect(), self.history);
        match edges.len() > LONG {
            true => with_shortcuts(edges, self.view, self.history),
            false => edges,
        }
    }

    /// Replaces a missed write by a plainer dependency between the same two transactions.
    fn plainest(&self, edge: Edge) -> Edge {
        let view = self.view;
        let other = view.edge(view.commit(edge.before), edge.after << view.shift);
        other.filter(|it| edge.kind == Kind::Rw && it.kind <= Kind::Wr).unwrap_or(edge)
    }
}

/// Shortens a cycle until the start of each transaction is next to its commit.
fn remove_detours(path: &mut Vec<u32>) {
    loop {
        let nodes: rustc_hash::FxHashSet<u32> = path.iter().copied().collect();
        let is_apart = |at: &usize| {
            let (node, before) = (path[*at], path[(at + path.len() - 1) % path.len()]);
            node % 2 == 1 && before != node - 1 && nodes.contains(&(node - 1))
        };
        let Some(at) = (0..path.len()).find(is_apart) else { return };
        path.rotate_left(at);
        let start = path[0] - 1;
        path.truncate(path.iter().position(|it| *it == start).map_or(0, |it| it + 1));
    }
}

/// Joins successive edges of the same order of calls, which removes the points in time.
fn joined(mut edges: Vec<Edge>, history: &History) -> Vec<Edge> {
    let first = edges.iter().position(|it| !it.kind.is_of_calls()).unwrap_or(0);
    edges.rotate_left(first);
    edges.dedup_by(|edge, last| {
        let joins = edge.kind.is_of_calls() && edge.kind == last.kind;
        last.after = if joins { edge.after } else { last.after };
        joins
    });
    let process = |place: u32| history.transactions[place as usize].process;
    for edge in &mut edges {
        if edge.kind == Kind::Realtime && process(edge.before) == process(edge.after) {
            edge.kind = Kind::Process;
        }
    }
    edges
}
