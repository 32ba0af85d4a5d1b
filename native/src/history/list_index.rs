//! Finds lists by their highest item.
//!
//! That item is mostly a recent one, such as the last record that a poll returns. So its lists are
//! still in the cache of the processor, while a large hash table misses the cache for each new list.

use super::values::{NIL, Value};
use crate::number_map::NumberMap;

/// The index keeps this number of lists for each item. Further ones need a hash table.
const PLACES: usize = 4;

pub struct ListIndex {
    /// Item → the last list that was added for it.
    last: NumberMap<Value>,
    /// List → the one before it.
    earlier: Vec<Value>,
}

impl Default for ListIndex {
    fn default() -> Self {
        ListIndex { last: NumberMap::new(0, NIL), earlier: Vec::new() }
    }
}

impl ListIndex {
    /// The lists of an item, and then None if it has a free place.
    #[inline]
    pub fn places(&self, item: Value) -> impl Iterator<Item = Option<Value>> + '_ {
        let mut list = NIL;
        (0..PLACES).map(move |place| {
            list = if place == 0 { self.last.get(item) } else { self.earlier[list as usize] };
            (list != NIL).then_some(list)
        })
    }

    /// Adds a list. The item must have a free place.
    #[inline]
    pub fn add(&mut self, item: Value, list: Value) {
        let place = list as usize;
        if place >= self.earlier.len() {
            self.earlier.resize(2 * place, NIL);
            self.last.grow(place);
        }
        self.earlier[place] = std::mem::replace(self.last.get_mut(item), list);
    }
}
