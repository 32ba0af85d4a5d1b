//! The beginning of an order of the operations, and the operations that can come next.

use super::bits::Bits;
use super::history::History;
use super::precedences::Precedences;
use crate::groups::Groups;
use crate::problem::Kind;
use crate::wgl::random;
use std::ops::Range;

/// What the search looks an operation up by, together with a state.
#[derive(Clone, Copy)]
pub enum Role {
    Read,
    Refused,
    Cas,
    Write,
    UnansweredWrite,
    /// All other operations. They have no state: list 0 has those that only observe.
    Other,
}

/// The operations, sorted in two ways. It is the same for all levels.
pub struct Index {
    /// In order of return. The unanswered operations are last.
    pub by_return: Vec<u32>,
    /// A list for each role and state, in order of return.
    pub by_role: Groups<u32>,
    /// The positions of each operation in `by_return` and `by_role`.
    places: Vec<[u32; 2]>,
    states: usize,
}

impl Index {
    pub fn new(history: &History) -> Self {
        let returns = history.problem.events.iter().filter(|it| *it & 1 != 0).map(|it| it >> 1);
        let unanswered = history.operations().filter(|it| !history.returned(*it));
        let by_return: Vec<u32> = returns.chain(unanswered).collect();
        let states = history.states;
        let list = |it: u32| {
            let (role, state) = match (history.kind(it), history.writes(it)) {
                (Kind::Read, _) => (Role::Read, history.at(it)),
                (Kind::ReadOther, _) => (Role::Refused, history.at(it)),
                (Kind::Cas, _) => (Role::Cas, history.at(it)),
                (_, Some(to)) if history.returned(it) => (Role::Write, to),
                (_, Some(to)) => (Role::UnansweredWrite, to),
                (kind, None) => (Role::Other, u32::from(!kind.observes())),
            };
            role as u32 * states as u32 + state
        };
        let lists = Role::Other as usize * states + 2;
        let by_role = Groups::new(lists, by_return.iter().map(|it| (list(*it), *it)));
        let mut places = vec![[0; 2]; by_return.len()];
        for (which, sorted) in [&by_return, &by_role.items].into_iter().enumerate() {
            sorted.iter().zip(0..).for_each(|(it, place)| places[*it as usize][which] = place);
        }
        Index { by_return, by_role, places, states }
    }

    /// Where the operations with a role and a state are in `by_role`.
    #[inline]
    pub fn range(&self, role: Role, state: u32) -> Range<usize> {
        if state as usize >= self.states {
            return 0..0;
        }
        self.by_role.range(role as usize * self.states + state as usize)
    }

    /// Where the refused compare-and-sets that a state allows are in `by_role`.
    #[inline]
    pub fn refused_in(&self, state: u32) -> [Range<usize>; 2] {
        let start = self.range(Role::Refused, 0).start;
        let end = self.range(Role::Cas, 0).start;
        let own = self.range(Role::Refused, state);
        [start..own.start, own.end.max(start)..end]
    }
}

/// The numbers of operations for one state that are not in the order yet. Operations that are
/// not required count only as writers.
#[derive(Clone, Copy, Default)]
struct Left {
    reads: i32,
    replacements: i32,
    writers: i32,
}

/// An operation is *ready* if it is not in the order, but all operations that precede it are.
pub struct Order<'a> {
    history: &'a History,
    index: &'a Index,
    precedences: &'a Precedences,
    pub operations: Vec<u32>,
    /// The hash of the set of `operations`: the sum of their random numbers.
    pub hash: u128,
    /// The number of required operations that are not in the order.
    pub missing: i32,
    /// The ready operations, as positions in `Index::by_return` and in `Index::by_role`.
    pub ready_by_return: Bits,
    pub ready_by_role: Bits,
    /// For each operation, the number of operations that it waits for.
    waiting: Vec<u32>,
    left: Vec<Left>,
}

impl<'a> Order<'a> {
    pub fn new(history: &'a History, index: &'a Index, precedences: &'a Precedences) -> Self {
        let count = history.kinds.len();
        let mut order = Order {
            history,
            index,
            precedences,
            operations: Vec::with_capacity(count),
            hash: 0,
            missing: 0,
            ready_by_return: Bits::new(count),
            ready_by_role: Bits::new(count),
            waiting: vec![0; count],
            left: vec![Left::default(); history.states],
        };
        for operation in history.operations() {
            precedences.after(operation, |then| order.waiting[then as usize] += 1);
            order.count(operation, 1);
        }
        for operation in history.operations() {
            if order.waiting[operation as usize] == 0 {
                order.set_ready(operation, true);
            }
        }
        order
    }

    /// Appends a ready operation.
    #[inline]
    pub fn push(&mut self, operation: u32) {
        self.operations.push(operation);
        self.hash = self.hash.wrapping_add(self.number(operation));
        self.count(operation, -1);
        self.set_ready(operation, false);
        self.precedences.after(operation, |then| {
            self.waiting[then as usize] -= 1;
            if self.waiting[then as usize] == 0 {
                self.set_ready(then, true);
            }
        });
    }

    /// Removes the last operations until `length` are left.
    pub fn truncate(&mut self, length: usize) {
        for place in (length..self.operations.len()).rev() {
            let operation = self.operations[place];
            self.hash = self.hash.wrapping_sub(self.number(operation));
            self.count(operation, 1);
            self.set_ready(operation, true);
            self.precedences.after(operation, |then| {
                if self.waiting[then as usize] == 0 {
                    self.set_ready(then, false);
                }
                self.waiting[then as usize] += 1;
            });
        }
        self.operations.truncate(length);
    }

    /// The ready operation with a role and a state that returned first.
    #[inline]
    pub fn ready(&self, role: Role, state: u32) -> Option<u32> {
        let place = self.ready_by_role.first(self.index.range(role, state))?;
        Some(self.index.by_role.items[place])
    }

    /// Whether the remaining operations of a register need a state more often than they write it.
    #[inline]
    pub fn lacks(&self, state: u32) -> bool {
        self.history.is_register && {
            let left = self.left[state as usize];
            left.replacements.max(left.reads.min(1)) > left.writers
        }
    }

    /// The random number of an operation. Ready unanswered operations of one class can replace each
    /// other, because they precede nothing. So they have the same number.
    #[inline]
    fn number(&self, operation: u32) -> u128 {
        if self.history.returned(operation) {
            return random(0, operation);
        }
        random(1, self.history.problem.classes[operation as usize])
    }

    /// Has no branches, because the processor cannot predict the kinds. Kinds without a state add 0
    /// to some other state.
    #[inline(always)]
    fn count(&mut self, operation: u32, change: i32) {
        let (problem, last) = (&self.history.problem, self.left.len() - 1);
        let cls = problem.classes[operation as usize] as usize;
        let is = |kind| i32::from(problem.kinds[cls] == kind);
        let to = &mut self.left[last.min(problem.to[cls] as usize)];
        to.writers += change * (is(Kind::Write) + is(Kind::Cas));
        let change = change * i32::from(self.history.required[operation as usize]);
        let at = &mut self.left[last.min(problem.at[cls] as usize)];
        at.reads += change * is(Kind::Read);
        at.replacements += change * is(Kind::Cas);
        self.missing += change;
    }

    #[inline(always)]
    fn set_ready(&mut self, operation: u32, ready: bool) {
        let [by_return, by_role] = self.index.places[operation as usize];
        if ready {
            self.ready_by_return.insert(by_return as usize);
            self.ready_by_role.insert(by_role as usize);
        } else {
            self.ready_by_return.remove(by_return as usize);
            self.ready_by_role.remove(by_role as usize);
        }
    }
}
