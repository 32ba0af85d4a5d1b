//! The facts of a history with their graph, and the proofs for single levels.

use super::components::{Components, components};
use super::cycles::CycleSearch;
use super::facts::{Edge, Facts};
use super::graph::{Graph, View};
use super::history::History;
use super::level::{Level, Reads, Shape};
use super::write_orders::{Search, Searched};
use super::{lists, registers, replay};
use crate::clock::Clock;
use pyo3::PyResult;

pub enum Proof {
    /// The level holds. This order of the transactions replays.
    Order(Vec<u32>),
    Cycle,
    /// The graph has a cycle for every order of the writes.
    Impossible,
    Undecided,
}

pub struct Analysis {
    pub history: History,
    pub facts: Facts,
    graph: Graph,
    pub clock: Clock,
    /// The components of the shapes that were found to have cycles.
    cyclic: Vec<(Shape, Components)>,
    /// For each shape that is impossible, the edges of one order of the writes.
    assumed: Vec<(Shape, Vec<Edge>)>,
}

impl Analysis {
    pub fn new(history: History, mut clock: Clock) -> PyResult<Analysis> {
        let observe = if history.has_lists { lists::observe } else { registers::observe };
        let mut facts = observe(&history, &mut clock)?;
        facts.flaws.sort_by_key(|it| it.stage);
        let graph = Graph::new(&history, &facts);
        (facts.edges, facts.later_edges) = Default::default();
        Ok(Analysis { history, facts, graph, clock, cyclic: Vec::new(), assumed: Vec::new() })
    }

    /// `effort` limits the search for an order of the writes.
    pub fn prove(&mut self, level: Level, effort: usize) -> PyResult<Proof> {
        let Some(mut order) = self.order(level.shape)? else { return Ok(Proof::Cycle) };
        if level.reads == Reads::Snapshot && !self.facts.chains.is_empty() {
            let view = View::new(&self.graph, level.shape);
            match Search::new(view, order, &self.facts.chains).run(effort, &mut self.clock)? {
                Searched::Order(found) => order = found,
                Searched::GaveUp => return Ok(Proof::Undecided),
                Searched::Impossible(edges) => {
                    self.assumed.push((level.shape, edges));
                    return Ok(Proof::Impossible);
                }
            }
        }
        order.iter_mut().for_each(|node| *node >>= u32::from(level.shape.snapshots));
        order.retain(|place| (*place as usize) < self.history.transactions.len());
        let replays = replay::replays(&self.history, level, &order, &mut self.clock)?;
        Ok(if replays { Proof::Order(order) } else { Proof::Undecided })
    }

    /// A search for the cycles of a shape. None if there are none.
    pub fn search(&mut self, shape: Shape) -> PyResult<Option<CycleSearch<'_>>> {
        if self.known(shape).is_none() {
            self.walk(shape, true)?;
        }
        let view = View::new(&self.graph, shape);
        Ok(self
            .known(shape)
            .map(|it| CycleSearch::new(view, &self.history, it, self.clock.clone())))
    }

    /// The shortest cycle that is found. If the shape is impossible, it has assumed edges.
    pub fn shortest(&mut self, shape: Shape, effort: usize) -> PyResult<Option<Vec<Edge>>> {
        let Some((_, assumed)) = self.assumed.iter().find(|it| it.0 == shape) else {
            return self.search(shape)?.map_or(Ok(None), |mut it| it.shortest(effort));
        };
        let graph = self.graph.with(assumed);
        let view = View::new(&graph, shape);
        let (found, _) = components(view, None, &mut self.clock)?;
        CycleSearch::new(view, &self.history, &found, self.clock.clone()).shortest(effort)
    }

    fn known(&self, shape: Shape) -> Option<&Components> {
        self.cyclic.iter().find(|it| it.0 == shape).map(|it| &it.1)
    }

    /// The nodes in an order that respects all edges. None if there is a cycle.
    fn order(&mut self, shape: Shape) -> PyResult<Option<Vec<u32>>> {
        // Usually few transactions are on the cycles of a stronger level, so those are tried first.
        let few = outer(&self.cyclic, shape)
            .is_some_and(|it| it.cyclic.len() < self.graph.commits.len() / 2);
        if self.known(shape).is_some() || (few && self.walk(shape, true)?.is_none()) {
            return Ok(None);
        }
        self.walk(shape, false)
    }

    /// Returns an order, or keeps the components. With `in_part`, the order may be incomplete.
    fn walk(&mut self, shape: Shape, in_part: bool) -> PyResult<Option<Vec<u32>>> {
        let outer = outer(&self.cyclic, shape).filter(|_| in_part);
        let (found, order) = components(View::new(&self.graph, shape), outer, &mut self.clock)?;
        if found.cyclic.is_empty() {
            return Ok(Some(order));
        }
        self.cyclic.push((shape, found));
        Ok(None)
    }
}

/// The smallest known components that contain all cycles of a shape.
fn outer(known: &[(Shape, Components)], shape: Shape) -> Option<&Components> {
    let covering = known.iter().filter(|it| it.0.covers(shape));
    covering.map(|it| &it.1).min_by_key(|it| it.cyclic.len())
}
