//! An isolation level, as `harness.checker.transactions.levels` defines it.

use super::facts::Kind;
use pyo3::prelude::*;

/// What the reads of a transaction may see.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    Anything,
    Committed,
    /// The state at its start.
    Snapshot,
}

/// What a level sees of a graph.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// A bit for each kind of edge.
    pub kinds: u8,
    /// Whether a transaction has two nodes, its start and its commit.
    pub snapshots: bool,
}

impl Shape {
    /// Whether each transaction on a cycle of the other shape is on a cycle of this one.
    pub fn covers(self, other: Shape) -> bool {
        !self.snapshots && other.kinds & !self.kinds == 0
    }
}

#[derive(Clone, Copy)]
pub struct Level {
    pub shape: Shape,
    pub reads: Reads,
}

impl Level {
    /// Converts a `Level` of Python, which must be one of the main levels.
    pub fn of(level: &Bound<'_, PyAny>) -> PyResult<Level> {
        let names: Vec<String> = level.getattr("kinds")?.extract()?;
        let numbers = names.iter().filter_map(|name| Kind::NAMES.iter().position(|it| it == name));
        let kinds = numbers.fold(0, |bits, number| bits | 1 << number);
        let reads = match level.getattr("base")?.extract::<String>()?.as_str() {
            "read-uncommitted" => Reads::Anything,
            "read-committed" => Reads::Committed,
            _ => Reads::Snapshot,
        };
        Ok(Level {
            shape: Shape { kinds, snapshots: level.getattr("snapshots")?.extract()? },
            reads,
        })
    }

    pub fn keeps(self, kind: Kind) -> bool {
        self.shape.kinds & kind.bit() != 0
    }
}
