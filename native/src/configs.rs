//! Configurations, grouped by the state of the object.

use crate::masks::Mask;
use rustc_hash::FxHashMap;

/// What one legal order of the operations so far has done. `harness/checker/search/antichain.py`
/// explains configurations.
#[derive(Clone)]
pub struct Config<M> {
    /// The open operations that have been linearized.
    pub used: M,
    /// The open operations that may count as linearized or not (rule 2).
    pub free: M,
    /// For each class, how many unanswered operations have been linearized (`UnansweredClass`).
    pub spent: M,
    /// The last step that led here, for the witness.
    pub last_step: u32,
}

impl<M: Mask> Config<M> {
    /// Clears the slot of an operation that has returned.
    #[inline(always)]
    pub fn forget(&mut self, slot: u32) {
        self.used.unset(slot);
        self.free.unset(slot);
    }

    /// Whether everything that can happen after `other` can also happen after `self` (rule 4). Both
    /// are in the same state.
    ///
    /// `observers` are the open operations that change nothing. `refused` are those of them that
    /// the state does not allow. A count in `spent` never reaches its guard bit. So no subtraction
    /// borrows from the next count, and the guard bit is still set if `self` has spent no more than
    /// `other`.
    #[inline(always)]
    pub fn dominates(&self, other: &Self, observers: &M, refused: &M, guards: &M) -> bool {
        let (observers, refused, guards) = (observers.as_ref(), refused.as_ref(), guards.as_ref());
        let (used, free, spent) = (self.used.as_ref(), self.free.as_ref(), self.spent.as_ref());
        let theirs = (other.used.as_ref(), other.free.as_ref(), other.spent.as_ref());
        for word in 0..observers.len() {
            let differ = used[word] ^ theirs.0[word];
            let statuses = (differ & !observers[word] | theirs.1[word]) & !free[word];
            let seen = differ & theirs.0[word] & refused[word];
            let counts = (theirs.2[word] | guards[word]).wrapping_sub(spent[word]);
            if statuses | seen | (!counts & guards[word]) != 0 {
                return false;
            }
        }
        true
    }
}

/// The configurations of one state.
pub struct Group<M> {
    pub state: u32,
    /// Open observers. The caller decides which: those that the state allows, or those that it
    /// refuses.
    pub observers: M,
    pub configs: Vec<Config<M>>,
}

/// Up to this number of groups a linear search is faster than a hash table.
const MAX_UNINDEXED: usize = 12;

/// Groups in the order in which they were added. The memory of cleared groups is reused.
#[derive(Default)]
pub struct Configs<M> {
    groups: Vec<Group<M>>,
    live: usize,
    /// State → the place of its group. It may lack the last groups while there are few.
    index: FxHashMap<u32, usize>,
}

impl<M: Mask> Configs<M> {
    pub fn len(&self) -> usize {
        self.live
    }

    #[inline(always)]
    pub fn get(&self, place: usize) -> &Group<M> {
        &self.groups[place]
    }

    #[inline(always)]
    pub fn get_mut(&mut self, place: usize) -> &mut Group<M> {
        &mut self.groups[place]
    }

    #[inline]
    pub fn find(&self, state: u32) -> Option<usize> {
        if self.live > MAX_UNINDEXED {
            return self.index.get(&state).copied();
        }
        self.groups[..self.live].iter().position(|group| group.state == state)
    }

    /// Adds an empty group. The state must not have one yet.
    pub fn add(&mut self, state: u32, observers: M) -> usize {
        let place = self.live;
        if place == self.groups.len() {
            self.groups.push(Group { state, observers, configs: Vec::new() });
        } else {
            let group = &mut self.groups[place];
            group.state = state;
            group.observers = observers;
            group.configs.clear();
        }
        self.live += 1;
        if self.live > MAX_UNINDEXED {
            let missing = self.index.len()..self.live;
            self.index.extend(missing.map(|place| (self.groups[place].state, place)));
        }
        place
    }

    pub fn clear(&mut self) {
        self.live = 0;
        self.index.clear();
        // Frees the memory of an unusually large number of groups.
        self.groups.truncate(4 * MAX_UNINDEXED);
    }

    /// The number of configurations.
    pub fn count(&self) -> usize {
        self.groups[..self.live].iter().map(|group| group.configs.len()).sum()
    }

    /// Keeps only the first `width` configurations.
    pub fn truncate(&mut self, width: usize) {
        let mut left = width;
        for group in &mut self.groups[..self.live] {
            if left == 0 {
                self.index.remove(&group.state);
                self.live -= 1;
            }
            group.configs.truncate(left);
            left -= group.configs.len();
        }
    }
}
