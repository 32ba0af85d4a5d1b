//! The dependencies of all levels in one graph (`harness.checker.transactions.graph`).
//!
//! Its places are the transactions, followed by the points of the time line. A level sees only some
//! kinds of edges. A level with snapshots sees two nodes for each place, its start and its commit.

use super::calls::order_of_calls;
use super::facts::{Edge, Facts, Kind};
use super::history::History;
use super::level::Shape;
use super::threads::both;
use crate::groups::Groups;

/// An edge to a place.
#[derive(Clone, Copy, Default)]
#[repr(Rust, packed)]
pub struct Reason {
    pub before: u32,
    pub kind: Kind,
    pub key: u32,
    pub assumed: bool,
}

pub struct Graph {
    dependencies: Groups<Reason>,
    /// The orders of calls, and assumed edges.
    others: Groups<Reason>,
    /// The committed transactions in the order of their returns, which is their most likely order.
    pub commits: Vec<u32>,
}

impl Graph {
    /// Edges to transactions that did not commit are left out.
    pub fn new(history: &History, facts: &Facts) -> Graph {
        let edges = facts.edges.iter().chain(&facts.later_edges);
        let edges = edges.filter(|it| facts.committed[it.after as usize]).map(reason);
        let (dependencies, (others, commits)) = both(
            || Groups::new(history.transactions.len(), edges),
            || order_of_calls(history, &facts.committed),
        );
        Graph { dependencies, others, commits }
    }

    /// A copy with more edges.
    pub fn with(&self, edges: &[Edge]) -> Graph {
        let others =
            Groups::new(self.others.len(), self.others.iter().chain(edges.iter().map(reason)));
        Graph { dependencies: self.dependencies.clone(), others, commits: self.commits.clone() }
    }
}

#[inline]
fn reason(edge: &Edge) -> (u32, Reason) {
    let Edge { before, after, kind, key, assumed } = *edge;
    (after, Reason { before, kind, key, assumed })
}

/// The nodes and edges of one level.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub graph: &'a Graph,
    /// 1 if a place has two nodes, and otherwise 0.
    pub shift: u32,
    /// The kinds of edges that lead to a start, and to a commit.
    kinds: [u8; 2],
}

impl<'a> View<'a> {
    pub fn new(graph: &'a Graph, shape: Shape) -> Self {
        let missed = if shape.snapshots { shape.kinds & Kind::Rw.bit() } else { 0 };
        View { graph, shift: shape.snapshots.into(), kinds: [shape.kinds & !missed, missed] }
    }

    pub fn nodes(&self) -> usize {
        self.graph.others.len() << self.shift
    }

    pub fn sees(&self, kind: Kind) -> bool {
        kind.bit() & (self.kinds[0] | self.kinds[1]) != 0
    }

    /// The node at which a transaction commits.
    #[inline(always)]
    pub fn commit(&self, place: u32) -> u32 {
        place << self.shift | self.shift
    }

    /// The two nodes that an edge connects.
    pub fn ends(&self, edge: &Edge) -> (u32, u32) {
        match edge.kind {
            Kind::Rw => (edge.before << self.shift, self.commit(edge.after)),
            _ => (self.commit(edge.before), edge.after << self.shift),
        }
    }

    /// The nodes that must come before a node. Some may appear several times.
    #[inline(always)]
    pub fn before(&self, node: u32) -> Earlier<'a> {
        let is_commit = node & self.shift;
        Earlier {
            dependencies: self.graph.dependencies.get(node >> self.shift).iter(),
            others: self.graph.others.get(node >> self.shift).iter(),
            kinds: self.kinds[is_commit as usize],
            shift: self.shift as u8,
            part: (self.shift ^ is_commit) as u8,
            start: (is_commit == 1).then(|| node - 1),
        }
    }

    /// The plainest edge between two nodes. None from the start of a transaction to its commit.
    pub fn edge(&self, earlier: u32, later: u32) -> Option<Edge> {
        let after = later >> self.shift;
        let reasons = self.graph.dependencies.get(after).iter().chain(self.graph.others.get(after));
        let edges = reasons.map(|&Reason { before, kind, key, assumed }| Edge {
            before,
            after,
            kind,
            key,
            assumed,
        });
        let seen = edges.filter(|it| self.sees(it.kind));
        seen.filter(|it| self.ends(it) == (earlier, later)).min_by_key(|it| (it.assumed, it.kind))
    }
}

pub struct Earlier<'a> {
    dependencies: std::slice::Iter<'a, Reason>,
    others: std::slice::Iter<'a, Reason>,
    kinds: u8,
    shift: u8,
    /// 1 if the edges begin at commits that are nodes of their own.
    part: u8,
    start: Option<u32>,
}

impl Iterator for Earlier<'_> {
    type Item = u32;

    #[inline(always)]
    fn next(&mut self) -> Option<u32> {
        let is_seen = |it: &&Reason| it.kind.bit() & self.kinds != 0;
        let reason = match self.dependencies.find(is_seen) {
            Some(reason) => reason,
            // The search for cycles prefers earlier nodes, and should avoid assumed edges.
            None if self.start.is_some() => return self.start.take(),
            None => self.others.find(is_seen)?,
        };
        Some(reason.before << self.shift | u32::from(self.part))
    }
}
