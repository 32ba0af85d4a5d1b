//! The pairs of operations that must keep their order. `harness.checker.levels.precedences` defines
//! the rules of each level.

use super::history::History;
use pyo3::FromPyObject;

/// The fields of `Rule` in Python: whether the scope is real time, and the kinds `first`, `then`
/// and `between`, each with one bit for each kind.
#[derive(Clone, Copy, FromPyObject)]
pub struct Rule(bool, u8, u8, u8);

/// The pairs of one rule. The operations after an operation are a range of one array, so the memory
/// does not depend on the number of pairs.
pub struct Pairs {
    real_time: bool,
    /// The operations that can be the later one of a pair, by scope and then in order of call.
    pub later: Vec<u32>,
    /// Where each scope ends in `later`. A scope is a session, or the whole history.
    pub ends: Vec<u32>,
    /// For each operation, the range of `later` that directly follows it. The rest of the scope
    /// after this range follows it indirectly.
    ranges: Vec<(u32, u32)>,
}

impl Pairs {
    fn new(history: &History, rule: Rule, included: &impl Fn(u32) -> bool) -> Self {
        let Rule(real_time, first, then, between) = rule;
        let mut ranges = vec![(0, 0); history.kinds.len()];
        let (mut later, mut ends, mut ended) = (Vec::new(), Vec::new(), Vec::new());
        for scope in 0..if real_time { 1 } else { history.events.len() } {
            let events =
                if real_time { &history.problem.events } else { history.events.get(scope as u32) };
            // The ranges of the operations in `ended` before this position are complete.
            let mut complete = 0;
            for event in events.iter().filter(|event| included(*event >> 1)) {
                let operation = event >> 1;
                let kind = 1 << history.kind(operation) as u8;
                if event & 1 == 0 {
                    if kind & then != 0 {
                        later.push(operation);
                    }
                    // Until the return, the range holds the number of operations that precede it.
                    if history.returned(operation) {
                        ranges[operation as usize].0 = ended.len() as u32;
                    }
                    continue;
                }
                let preceding = std::mem::take(&mut ranges[operation as usize].0) as usize;
                while kind & between != 0 && complete < preceding {
                    ranges[ended[complete] as usize].1 = later.len() as u32;
                    complete += 1;
                }
                if kind & first != 0 {
                    ranges[operation as usize].0 = later.len() as u32;
                    ended.push(operation);
                }
            }
            for operation in ended.drain(..).skip(complete) {
                ranges[operation as usize].1 = later.len() as u32;
            }
            ends.push(later.len() as u32);
        }
        Pairs { real_time, later, ends, ranges }
    }

    /// The scope of an operation, and where the operations that follow it begin in `later`. None if
    /// no operation follows it directly.
    pub fn following(&self, history: &History, operation: u32) -> Option<(usize, u32)> {
        let (start, end) = self.ranges[operation as usize];
        let scope = if self.real_time { 0 } else { history.sessions[operation as usize] };
        (start < end).then_some((scope as usize, start))
    }
}

/// The pairs of all rules of a level.
pub struct Precedences(pub Vec<Pairs>);

impl Precedences {
    /// Finds the pairs among the included operations.
    pub fn new(history: &History, rules: &[Rule], included: impl Fn(u32) -> bool) -> Self {
        Precedences(rules.iter().map(|rule| Pairs::new(history, *rule, &included)).collect())
    }

    /// Visits the operations that must come after an operation. Leaves out pairs that follow from
    /// others.
    #[inline(always)]
    pub fn after(&self, operation: u32, mut visit: impl FnMut(u32)) {
        for pairs in &self.0 {
            let (start, end) = pairs.ranges[operation as usize];
            pairs.later[start as usize..end as usize].iter().for_each(|then| visit(*then));
        }
    }
}
