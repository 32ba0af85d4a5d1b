//! Searches for an order of the writes that no read has put in order
//! (`harness.checker.transactions.write_orders`).

use super::facts::{Chain, Edge, Kind};
use super::graph::View;
use crate::clock::Clock;
use crate::groups::Groups;
use pyo3::PyResult;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// Free choices, by their places in the list of all steps.
type Choices = BTreeSet<usize>;

pub enum Searched {
    /// An order of the nodes that also puts all writes in order.
    Order(Vec<u32>),
    /// There is no such order. These are the edges of one order, which have a cycle.
    Impossible(Vec<Edge>),
    GaveUp,
}

/// The chain `first` comes before the chain `second`.
#[derive(Clone, Copy)]
struct Pair<'a> {
    key: u32,
    first: &'a Chain,
    second: &'a Chain,
}

impl<'a> Pair<'a> {
    fn edges(self) -> impl Iterator<Item = Edge> + 'a {
        let (after, key) = (self.second.first, self.key);
        let edge = move |before, kind| Edge { before, after, kind, key, assumed: true };
        let readers = self.first.readers.iter().filter(move |it| **it != after);
        [edge(self.first.last, Kind::Ww)]
            .into_iter()
            .chain(readers.map(move |it| edge(*it, Kind::Rw)))
    }
}

/// A pair that is in order, with the edges that it has added and the choices that it follows from.
struct Step<'a> {
    pair: Pair<'a>,
    added: Vec<Edge>,
    because: Choices,
}

pub struct Search<'a> {
    view: View<'a>,
    chains: &'a [(u32, Vec<Chain>)],
    /// The nodes, which are in order when they are sorted by their `places`.
    nodes: Vec<u32>,
    places: Vec<f64>,
    /// For each transaction, the places in `chains` that depend on its position.
    keys: Groups<u32>,
    unchecked: Vec<u32>,
    is_unchecked: Vec<bool>,
    steps: Vec<Step<'a>>,
    /// Node → each node that a step has put before it, with the place of this step.
    added: FxHashMap<u32, Vec<(u32, usize)>>,
    effort: usize,
}

impl<'a> Search<'a> {
    /// `nodes` are in an order that respects the graph.
    pub fn new(view: View<'a>, nodes: Vec<u32>, chains: &'a [(u32, Vec<Chain>)]) -> Self {
        let concerned = chains.iter().zip(0..).flat_map(|((_, parts), at)| {
            let members = |it: &'a Chain| [&it.first, &it.last].into_iter().chain(&it.readers);
            parts.iter().flat_map(members).map(move |it| (*it, at))
        });
        let mut search = Search {
            view,
            chains,
            nodes,
            places: vec![0.0; view.nodes()],
            keys: Groups::new(view.nodes() >> view.shift, concerned),
            unchecked: (0..chains.len() as u32).rev().collect(),
            is_unchecked: vec![true; chains.len()],
            steps: Vec::new(),
            added: FxHashMap::default(),
            effort: 0,
        };
        search.renumber();
        search
    }

    /// Searches with about `effort` steps.
    pub fn run(mut self, effort: usize, clock: &mut Clock) -> PyResult<Searched> {
        let mut counted = 0;
        while let Some(mut pair) = self.overlapping() {
            let (mut blamed, mut impossible) = (self.put(pair, [self.steps.len()].into()), None);
            loop {
                clock.tick(self.effort - std::mem::replace(&mut counted, self.effort))?;
                if self.effort > effort {
                    return Ok(Searched::GaveUp);
                }
                let Some(mut because) = blamed else { break };
                because.remove(&self.steps.len());
                blamed = self.put(Pair { first: pair.second, second: pair.first, ..pair }, because);
                let Some(choices) = &blamed else { break };
                // The first attempt has the likeliest order.
                let added = self.steps.iter().flat_map(|it| it.added.iter().copied());
                let edges = impossible.get_or_insert_with(|| added.chain(pair.edges()).collect());
                let Some(last) = choices.last() else {
                    return Ok(Searched::Impossible(std::mem::take(edges)));
                };
                pair = self.steps[*last].pair;
                self.undo(*last);
            }
        }
        self.sort();
        Ok(Searched::Order(self.nodes))
    }

    fn place(&self, node: u32) -> f64 {
        self.places[node as usize]
    }

    fn sort(&mut self) {
        self.nodes.sort_by(|a, b| self.places[*a as usize].total_cmp(&self.places[*b as usize]));
    }

    fn renumber(&mut self) {
        self.nodes.iter().zip(0u32..).for_each(|(it, at)| self.places[*it as usize] = at.into());
    }

    /// Two successive chains of a key that the order does not separate.
    fn overlapping(&mut self) -> Option<Pair<'a>> {
        while let Some(at) = self.unchecked.last().map(|it| *it as usize) {
            let (key, parts) = &self.chains[at];
            let mut parts: Vec<&Chain> = parts.iter().collect();
            let place = |it: &Chain| self.place(self.view.commit(it.first));
            parts.sort_by(|a, b| place(a).total_cmp(&place(b)));
            self.effort += parts.len();
            for two in parts.windows(2) {
                let pair = Pair { key: *key, first: two[0], second: two[1] };
                self.effort += pair.first.readers.len();
                let mut ends = pair.edges().map(|it| self.view.ends(&it));
                if ends.any(|(earlier, later)| self.place(earlier) >= self.place(later)) {
                    return Some(pair);
                }
            }
            self.unchecked.pop();
            self.is_unchecked[at] = false;
        }
        None
    }

    /// Adds the edges of a pair. If they close a cycle, returns the choices to blame.
    fn put(&mut self, pair: Pair<'a>, because: Choices) -> Option<Choices> {
        let step = self.steps.len();
        self.steps.push(Step { pair, added: Vec::new(), because });
        for edge in pair.edges() {
            let (earlier, later) = self.view.ends(&edge);
            if let Some(mut blamed) = self.move_before(earlier, later) {
                blamed.extend(&self.steps[step].because);
                self.undo(step);
                return Some(blamed);
            }
            if self.before(later).all(|it| it != earlier) {
                self.steps[step].added.push(edge);
                self.added.entry(later).or_default().push((earlier, step));
            }
        }
        None
    }

    /// Removes the last steps. The order stays valid, so it remembers them.
    fn undo(&mut self, kept: usize) {
        for edge in self.steps.drain(kept..).flat_map(|it| it.added) {
            self.added.entry(self.view.ends(&edge).1).or_default().pop();
        }
    }

    fn before(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        self.view.before(node).chain(self.added.get(&node).into_iter().flatten().map(|it| it.0))
    }

    /// Moves a node and all that must precede it before another node.
    ///
    /// If the other node is among them, returns the choices on the path between the two.
    fn move_before(&mut self, node: u32, target: u32) -> Option<Choices> {
        let limit = self.place(target);
        if self.place(node) < limit {
            return None;
        }
        let (mut following, mut moved) = (FxHashMap::default(), vec![node]);
        let (mut lowest, mut done, mut effort) = (limit - 1.0, 0, 0);
        while let Some(later) = moved.get(done).copied().filter(|it| *it != target) {
            for earlier in self.before(later) {
                if self.place(earlier) < limit {
                    lowest = lowest.max(self.place(earlier));
                } else {
                    following.entry(earlier).or_insert_with(|| {
                        moved.push(earlier);
                        later
                    });
                }
                effort += 1;
            }
            done += 1;
        }
        self.effort += effort;
        if done < moved.len() {
            return Some(self.choices_from(target, &following));
        }
        let gap = (limit - lowest) / (moved.len() + 1) as f64;
        if gap < 1e-7 {
            // Floats would soon be too coarse.
            self.sort();
            self.renumber();
            self.effort += self.nodes.len() / 10;
            return self.move_before(node, target);
        }
        moved.sort_by(|a, b| self.place(*a).total_cmp(&self.place(*b)));
        for (node, number) in moved.into_iter().zip(1u32..) {
            self.places[node as usize] = lowest + f64::from(number) * gap;
            let keys = self.keys.get(node >> self.view.shift).iter();
            let is_new =
                |it: &&u32| !std::mem::replace(&mut self.is_unchecked[**it as usize], true);
            self.unchecked.extend(keys.filter(is_new));
        }
        None
    }

    /// The choices that the edges of a path follow from.
    fn choices_from(&self, mut node: u32, following: &FxHashMap<u32, u32>) -> Choices {
        let mut choices = Choices::new();
        while let Some(later) = following.get(&node) {
            let added = self.added.get(later).into_iter().flatten().filter(|it| it.0 == node);
            choices.extend(added.flat_map(|it| &self.steps[it.1].because));
            node = *later;
        }
        choices
    }
}
