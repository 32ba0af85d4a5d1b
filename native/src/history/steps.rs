//! The steps of transactions (`harness.core.transactions`).
//!
//! Most reads of a list return a prefix of the longest list that was read from the same key. So a
//! read is stored as the number of a list and a length.

use super::values::{NIL, Value};
use rustc_hash::FxHashMap;

/// A new list has room for this number of elements.
pub const USUAL_LENGTH: usize = 32;

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Step {
    pub key: Value,
    pub action: Action,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Action {
    Append(Value),
    Write(Value),
    /// A read that returned nil or the value of a register.
    Read(Value),
    ReadList(Prefix),
}

/// The first elements of one of the `Lists`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Prefix {
    pub list: u32,
    pub length: u32,
}

impl Step {
    /// The step as it is in a call, where a read has no answer.
    #[inline]
    pub fn asked(self) -> Step {
        match self.action {
            Action::Read(_) | Action::ReadList(_) => Step { action: Action::Read(NIL), ..self },
            _ => self,
        }
    }
}

/// The lists that reads have returned. A list only grows, so its prefixes stay as they are.
#[derive(Default)]
pub struct Lists {
    lists: Vec<Vec<Value>>,
    /// Key → the list that its last read was a prefix of.
    latest: FxHashMap<Value, u32>,
}

impl Lists {
    #[inline]
    pub fn get(&self, prefix: Prefix) -> &[Value] {
        &self.lists[prefix.list as usize][..prefix.length as usize]
    }

    /// The number of the list that the next read of a key is probably a prefix of.
    #[inline]
    pub fn latest(&mut self, key: Value) -> u32 {
        *self.latest.entry(key).or_insert_with(|| {
            self.lists.push(Vec::with_capacity(USUAL_LENGTH));
            self.lists.len() as u32 - 1
        })
    }

    /// Stores a read of `key`.
    pub fn store(&mut self, key: Value, elements: &[Value]) -> Prefix {
        let list = self.latest(key);
        self.add(key, Prefix { list, length: 0 }, elements)
    }

    /// Stores a read of `key`, which returned the elements of `known` and then `more`.
    pub fn add(&mut self, key: Value, known: Prefix, more: &[Value]) -> Prefix {
        let length = known.length + more.len() as u32;
        let list = &mut self.lists[known.list as usize];
        let rest = &list[known.length as usize..];
        let shared = rest.len().min(more.len());
        if rest.iter().zip(more).all(|(a, b)| a == b) {
            list.extend_from_slice(&more[shared..]);
            return Prefix { length, ..known };
        }
        let other = [&list[..known.length as usize], more].concat();
        self.lists.push(other);
        let list = self.lists.len() as u32 - 1;
        self.latest.insert(key, list);
        Prefix { list, length }
    }
}
