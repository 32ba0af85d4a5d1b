//! The operations that are open at one moment of the antichain search, and what each of them can
//! do.
//!
//! An open operation that will return has a slot: a bit in the masks of the configurations.
//! Unanswered operations never return, so they stay open for ever. They are counted by class. The
//! counts of all classes are packed into one mask, in which each class has a field of several bits.

use crate::masks::Mask;
use crate::number_map::ByState;
use crate::problem::{Context, Kind, NONE, Next, Problem};
use pyo3::PyResult;

/// An open operation that will return.
#[derive(Clone, Copy)]
pub struct OpenOperation {
    pub slot: u32,
    /// The state after it. If the state before decides about that, the operation's class instead.
    pub to: u32,
    pub operation: u32,
}

/// A class of unanswered operations, with the position of its field in the packed counts.
///
/// The highest bit of a field is a guard. No count reaches it, so a subtraction in one field does
/// not borrow from the next.
#[derive(Clone)]
pub struct UnansweredClass {
    pub cls: u32,
    /// The number of operations called so far.
    pub called: u64,
    pub word: usize,
    pub shift: u32,
    pub bits: u32,
}

impl UnansweredClass {
    /// Whether a configuration has an operation of the class left. `spent` is its packed counts.
    #[inline(always)]
    pub fn left<M: Mask>(&self, spent: &M) -> bool {
        let count = spent.as_ref()[self.word] >> self.shift & ((1 << (self.bits - 1)) - 1);
        count < self.called
    }

    /// The packed counts after one more operation of the class.
    #[inline(always)]
    pub fn spend<M: Mask>(&self, spent: &M) -> M {
        let mut spent = spent.clone();
        spent.as_mut()[self.word] += 1 << self.shift;
        spent
    }
}

/// What depends only on the problem, and so is computed once for all beams.
pub struct Layout {
    /// The result of `Problem::ends`.
    pub ends: Vec<u32>,
    /// The classes whose unanswered operations are counted, before the first call.
    unanswered: Vec<UnansweredClass>,
    /// Class → its index in `unanswered`, or `NONE`.
    unanswered_index: Vec<u32>,
    /// The largest number of slots in use at one time.
    slots: u32,
    /// The number of words of a mask: enough for all slots, and for the packed counts.
    pub words: usize,
}

impl Layout {
    /// The packed counts have a field for each class whose unanswered operations are counted.
    pub fn of(problem: &Problem) -> Layout {
        let mut unanswered: Vec<UnansweredClass> = Vec::new();
        let mut unanswered_index = vec![NONE; problem.kinds.len()];
        for (&cls, returned) in problem.classes.iter().zip(&problem.returned) {
            if !returned && is_counted(problem, cls) {
                let index = &mut unanswered_index[cls as usize];
                if *index == NONE {
                    *index = unanswered.len() as u32;
                    unanswered.push(UnansweredClass { cls, called: 0, word: 0, shift: 0, bits: 0 });
                }
                unanswered[*index as usize].called += 1;
            }
        }
        let (mut word, mut shift) = (0, 0);
        for class in &mut unanswered {
            let bits = u64::BITS - class.called.leading_zeros() + 1;
            if shift + bits > u64::BITS {
                (word, shift) = (word + 1, 0);
            }
            *class = UnansweredClass { cls: class.cls, called: 0, word, shift, bits };
            shift += bits;
        }
        let (ends, most_open) = problem.ends();
        let words = most_open.div_ceil(64).max(word + 1);
        Layout { ends, unanswered, unanswered_index, slots: most_open as u32, words }
    }
}

/// Whether unanswered operations of a class matter. If they change nothing or lead into the mute
/// state, a history in which they took effect is also legal without them.
fn is_counted(problem: &Problem, cls: u32) -> bool {
    match problem.kinds[cls as usize] {
        Kind::Write | Kind::Cas => problem.to[cls as usize] != problem.mute,
        kind => !kind.observes(),
    }
}

/// The slots of open operations that a state allows without being changed by them.
#[derive(Default)]
pub struct Reads<M> {
    words: usize,
    /// State → the operations that are allowed only there.
    pub at: ByState<Option<M>>,
    /// State → the operations that are allowed everywhere else: those of kind `ReadOther`.
    not_at: ByState<Option<M>>,
    /// All operations in `not_at`.
    others: M,
}

impl<M: Mask> Reads<M> {
    pub fn new(words: usize) -> Self {
        Reads { words, others: M::zero(words), ..Reads::default() }
    }

    #[inline]
    pub fn add(&mut self, kind: Kind, state: u32, slot: u32) {
        let mut masks = &mut self.at;
        if kind == Kind::ReadOther {
            self.others.set(slot);
            masks = &mut self.not_at;
        }
        masks.entry(state).get_or_insert_with(|| M::zero(self.words)).set(slot);
    }

    #[inline]
    pub fn remove(&mut self, kind: Kind, state: u32, slot: u32) {
        let mut masks = &mut self.at;
        if kind == Kind::ReadOther {
            self.others.unset(slot);
            masks = &mut self.not_at;
        }
        let found = masks.entry(state);
        found.iter_mut().for_each(|mask| mask.unset(slot));
        found.take_if(|mask| mask.is_zero());
    }

    /// The operations that a state allows.
    #[inline]
    pub fn allowed(&self, state: u32) -> M {
        let mut allowed = match self.at.get(state) {
            Some(Some(mask)) => mask.clone(),
            _ => M::zero(self.words),
        };
        if !self.others.is_zero() {
            match self.not_at.get(state) {
                Some(Some(refused)) => allowed.join(&self.others.without(refused)),
                _ => allowed.join(&self.others),
            }
        }
        allowed
    }
}

/// The open operations, sorted by what they can do.
#[derive(Default)]
pub struct OpenOperations<M> {
    free_slots: Vec<u32>,
    slot_of: Vec<u32>,
    /// Slots of operations that never change the state.
    pub observers: M,
    /// Slots of operations that are allowed in every state and may change it.
    pub total: M,
    /// Operations of the kinds `Read` and `ReadOther`.
    reads: Reads<M>,
    /// Operations of the kinds `Idle` and `Query`.
    queries: Vec<OpenOperation>,
    pub writes: Vec<OpenOperation>,
    /// State → the compare-and-set operations that it allows, and the number of all of them.
    pub cas: ByState<Vec<OpenOperation>>,
    cas_count: usize,
    /// Operations of the kinds `Update` and `Other`. Their successors are in the transition table.
    pub by_table: Vec<OpenOperation>,
    /// The classes of unanswered operations.
    pub unanswered: Vec<UnansweredClass>,
    /// The guard bits of the packed counts.
    pub guards: M,
    /// The called classes of unanswered operations by their kind, as indices in `unanswered`.
    /// Writes and compare-and-set also have the state after them. Compare-and-set are sorted by the
    /// state before.
    pub unanswered_writes: Vec<(usize, u32)>,
    pub unanswered_cas: ByState<Vec<(usize, u32)>>,
    pub unanswered_by_table: Vec<usize>,
}

impl<M: Mask> OpenOperations<M> {
    pub fn new(problem: &Problem, layout: &Layout) -> Self {
        let zero = || M::zero(layout.words);
        let mut guards = zero();
        for class in &layout.unanswered {
            guards.as_mut()[class.word] |= 1 << (class.shift + class.bits - 1);
        }
        OpenOperations {
            free_slots: (0..layout.slots).rev().collect(),
            slot_of: vec![0; problem.classes.len()],
            observers: zero(),
            total: zero(),
            reads: Reads::new(layout.words),
            unanswered: layout.unanswered.clone(),
            guards,
            ..Self::default()
        }
    }

    pub fn slot(&self, operation: u32) -> u32 {
        self.slot_of[operation as usize]
    }

    /// Adds an operation that will return, and gives it a slot. `ends` is the result of
    /// `Problem::ends`: rule 3 needs the lists in the order of the returns.
    pub fn open(&mut self, problem: &Problem, ends: &[u32], operation: u32, cls: u32) {
        let slot = self.free_slots.pop().expect("there is a slot for each open operation");
        self.slot_of[operation as usize] = slot;
        let (at, to) = (problem.at[cls as usize], problem.to[cls as usize]);
        let kind = problem.kinds[cls as usize];
        if kind.observes() {
            self.observers.set(slot);
        } else if matches!(kind, Kind::Write | Kind::Update) {
            self.total.set(slot);
        }
        self.cas_count += usize::from(kind == Kind::Cas);
        let Some(list) = self.list_for(kind, at) else { return self.reads.add(kind, at, slot) };
        let to = if matches!(kind, Kind::Write | Kind::Cas) { to } else { cls };
        let end = ends[operation as usize];
        let place = list.partition_point(|other| ends[other.operation as usize] <= end);
        list.insert(place, OpenOperation { slot, to, operation });
    }

    /// The list for operations of a kind. None for those in `reads`.
    #[inline(always)]
    fn list_for(&mut self, kind: Kind, at: u32) -> Option<&mut Vec<OpenOperation>> {
        match kind {
            Kind::Read | Kind::ReadOther => None,
            Kind::Idle | Kind::Query => Some(&mut self.queries),
            Kind::Write => Some(&mut self.writes),
            Kind::Cas => Some(self.cas.entry(at)),
            Kind::Update | Kind::Other => Some(&mut self.by_table),
        }
    }

    /// Removes an operation that has returned, and frees its slot.
    pub fn close(&mut self, problem: &Problem, operation: u32, cls: u32) {
        let slot = self.slot(operation);
        self.free_slots.push(slot);
        self.observers.unset(slot);
        self.total.unset(slot);
        let (at, kind) = (problem.at[cls as usize], problem.kinds[cls as usize]);
        self.cas_count -= usize::from(kind == Kind::Cas);
        let Some(list) = self.list_for(kind, at) else { return self.reads.remove(kind, at, slot) };
        list.remove(list.iter().position(|one| one.slot == slot).expect("the operation is open"));
    }

    /// Counts the call of an unanswered operation (rule 3).
    pub fn call_unanswered(&mut self, problem: &Problem, layout: &Layout, cls: u32) {
        let index = layout.unanswered_index[cls as usize] as usize;
        if index == NONE as usize {
            return;
        }
        self.unanswered[index].called += 1;
        if self.unanswered[index].called > 1 {
            return;
        }
        let (at, to) = (problem.at[cls as usize], problem.to[cls as usize]);
        match problem.kinds[cls as usize] {
            Kind::Write => self.unanswered_writes.push((index, to)),
            Kind::Cas => self.unanswered_cas.entry(at).push((index, to)),
            _ => self.unanswered_by_table.push(index),
        }
    }

    /// The open observers that a state allows.
    pub fn allowed(&self, context: &mut Context, state: u32) -> PyResult<M> {
        let mut allowed = self.reads.allowed(state);
        for query in &self.queries {
            if context.next(state, query.to)? != Next::Refused {
                allowed.set(query.slot);
            }
        }
        Ok(allowed)
    }

    /// Collects the writes that may be useful. The others are useless for every configuration (rule
    /// 5). `slot` is that of the returning operation.
    pub fn useful_writes(
        &self,
        slot: u32,
        writes: &mut Vec<OpenOperation>,
        unanswered: &mut Vec<(usize, u32)>,
    ) {
        let any_state = !self.reads.others.is_zero()
            || !self.queries.is_empty()
            || !self.by_table.is_empty()
            || !self.unanswered_by_table.is_empty();
        let is_wanted = |state: &u32| {
            any_state
                || self.reads.at.get(*state).is_some_and(Option::is_some)
                || !self.cas.list(*state).is_empty()
                || !self.unanswered_cas.list(*state).is_empty()
        };
        writes.clear();
        writes.extend(self.writes.iter().filter(|one| one.slot == slot || is_wanted(&one.to)));
        unanswered.clear();
        unanswered.extend(self.unanswered_writes.iter().filter(|one| is_wanted(&one.1)));
    }

    /// Whether a state may allow a step that rule 5 needs: one that is not a write, and not an
    /// operation that only leads into the mute state.
    pub fn enables(
        &self,
        context: &mut Context,
        problem: &Problem,
        state: u32,
        used: &M,
    ) -> PyResult<bool> {
        if state == problem.mute {
            return Ok(false);
        }
        if !self.unanswered_cas.list(state).is_empty()
            || self.cas.list(state).iter().any(|one| !used.has(one.slot))
        {
            return Ok(true);
        }
        if problem.commutes {
            return Ok(self.has_other_than_total(problem, used));
        }
        let answered = self.by_table.iter().filter(|one| !used.has(one.slot)).map(|one| one.to);
        let unanswered = self.unanswered_by_table.iter().map(|index| self.unanswered[*index].cls);
        for cls in answered.chain(unanswered) {
            let next = context.next(state, cls)?;
            if next != Next::Refused && next != Next::One(problem.mute) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether any unused operation is not allowed in every state (rule 5 for actions that
    /// commute).
    fn has_other_than_total(&self, problem: &Problem, used: &M) -> bool {
        let is_total = |cls: u32| problem.kinds[cls as usize] == Kind::Update;
        self.observers.exceeds(used)
            || self.cas_count > 0
            || !self.unanswered_cas.0.is_empty()
            || self.by_table.iter().any(|one| !is_total(one.to) && !used.has(one.slot))
            || self.unanswered_by_table.iter().any(|index| !is_total(self.unanswered[*index].cls))
    }
}

/// Whether a list has an unused operation with this effect.
pub fn has_unused<M: Mask>(list: &[OpenOperation], to: u32, used: &M) -> bool {
    list.iter().any(|one| one.to == to && !used.has(one.slot))
}
