//! Reads a value that is a transaction, such as `[[:append 1 5] [:r 2 [3 4]]]`.
//!
//! Most of such a file is lists that were read before. So their text is compared with the text of
//! the earlier list, and only the elements after the common part are parsed.

use super::scanner::Scanner;
use crate::history::steps::{Action, Prefix, Step, USUAL_LENGTH};
use crate::history::values::{Data, NIL, Value, small};

/// The text of a list in the file, without its brackets.
#[derive(Default)]
pub struct ListText {
    /// It is followed by zeros, so that it can be compared in whole words.
    text: Vec<u8>,
    /// The offset after each element.
    ends: Vec<u32>,
}

impl ListText {
    /// The number of elements with which `text` begins too, and the offset after the last of them.
    #[inline]
    fn shared_with(&self, text: &[u8]) -> (usize, usize) {
        let equal = equal_bytes(&self.text, text);
        // A number that ends with the equal bytes may have more digits in `text`.
        let is_complete = matches!(text.get(equal), Some(b']' | b' ' | b',' | b'\n'));
        let limit = (equal + usize::from(is_complete)) as u32;
        let count = match self.ends.last() {
            Some(last) if *last < limit => self.ends.len(),
            _ => self.ends.partition_point(|end| *end < limit),
        };
        (count, count.checked_sub(1).map_or(0, |it| self.ends[it] as usize))
    }
}

/// The length of the common beginning of two texts.
#[inline]
fn equal_bytes(one: &[u8], other: &[u8]) -> usize {
    let mut at = 0;
    while let (Some(left), Some(right)) = (one[at..].first_chunk(), other[at..].first_chunk()) {
        let different = u128::from_le_bytes(*left) ^ u128::from_le_bytes(*right);
        if different != 0 {
            return at + different.trailing_zeros() as usize / 8;
        }
        at += 16;
    }
    at + one[at..].iter().zip(&other[at..]).take_while(|(a, b)| a == b).count()
}

/// What a step has, as far as the meaning of a history can depend on it. Each is a bit in the form
/// of a transaction.
#[derive(Clone, Copy)]
enum Trait {
    Append,
    Write,
    ReadOfNil,
    ReadOfNumber,
    ReadOfEmptyList,
    ReadOfList,
    NumberAsKey,
    KeywordAsKey,
    TextAsKey,
    /// The transaction looks like `[key value]`.
    TwoSteps,
}

impl Scanner<'_> {
    /// The transaction at the current position. For anything else, the position stays as it is.
    #[inline(always)]
    pub fn transaction(&mut self) -> Option<Value> {
        let may_be = matches!(self.text[self.at..], [b'[', b'[' | b' ' | b'\n' | b'\r', ..]);
        may_be.then(|| self.steps_or_nothing())?
    }

    fn steps_or_nothing(&mut self) -> Option<Value> {
        let (begin, steps, items) = (self.at, self.values.steps.len(), self.items.len());
        let found = self.steps().and_then(|traits| self.values.add_transaction(steps, traits));
        if found.is_none() {
            self.at = begin;
            self.values.steps.truncate(steps);
            self.items.truncate(items);
        }
        found
    }

    /// Adds the steps to those of the history, and returns their traits.
    #[inline(always)]
    fn steps(&mut self) -> Option<u16> {
        let (first, mut traits) = (self.values.steps.len(), 0);
        self.take(b'[').then(|| self.blanks())??;
        loop {
            self.take(b'[').then(|| self.blanks())??;
            traits |= self.step()?;
            (self.blanks()? == b']').then(|| self.at += 1)?;
            if !self.next_item()? {
                let is_pair = self.values.steps.len() - first == 2;
                return Some(traits | u16::from(is_pair) << Trait::TwoSteps as u8);
            }
        }
    }

    #[inline(always)]
    fn step(&mut self) -> Option<u16> {
        let name = self.step_name()?;
        self.next_item()?.then_some(())?;
        let (key, of_key) = match self.tiny_number() {
            Some(number) => (small(number), Trait::NumberAsKey),
            None => self.any_key()?,
        };
        self.next_item()?.then_some(())?;
        let (action, of_action) = match (name, self.peek()?) {
            (b'a', _) => (Action::Append(self.integer()?), Trait::Append),
            (b'w', _) => (Action::Write(self.integer()?), Trait::Write),
            (_, b'n') => (Action::Read(self.nil()?), Trait::ReadOfNil),
            (_, b'[') => match self.read_list(key)? {
                empty @ Prefix { length: 0, .. } => {
                    (Action::ReadList(empty), Trait::ReadOfEmptyList)
                }
                prefix => (Action::ReadList(prefix), Trait::ReadOfList),
            },
            _ => (Action::Read(self.integer()?), Trait::ReadOfNumber),
        };
        self.values.steps.push(Step { key, action });
        Some(1 << of_key as u8 | 1 << of_action as u8)
    }

    /// Skips the name of a step, and returns its first letter.
    #[inline(always)]
    fn step_name(&mut self) -> Option<u8> {
        let (letter, length) = match (self.json, &self.text[self.at..]) {
            (false, [b':', letter @ (b'r' | b'w'), b' ', ..]) => (*letter, 3),
            (false, rest) if rest.starts_with(b":append ") => (b'a', 8),
            (true, [b'"', letter @ (b'r' | b'w'), b'"', ..]) => (*letter, 3),
            (true, rest) if rest.starts_with(b"\"append\"") => (b'a', 8),
            _ => return None,
        };
        self.at += length;
        Some(letter)
    }

    /// Skips the text after an item of a list. Returns whether another item follows.
    #[inline(always)]
    fn next_item(&mut self) -> Option<bool> {
        if self.blanks()? == b']' {
            self.at += 1;
            return Some(false);
        }
        if self.json {
            self.take(b',').then(|| self.blanks())??;
        }
        Some(true)
    }

    fn any_key(&mut self) -> Option<(Value, Trait)> {
        let key = self.value(0)?;
        match self.values.get(key) {
            Data::Int(_) => Some((key, Trait::NumberAsKey)),
            Data::Text([b':', ..]) => Some((key, Trait::KeywordAsKey)),
            Data::Text([first, ..]) if first.is_ascii_alphabetic() => Some((key, Trait::TextAsKey)),
            _ => None,
        }
    }

    /// The caller finds out whether the word ends here, because a bracket must follow.
    #[inline(always)]
    fn nil(&mut self) -> Option<Value> {
        self.at += match (self.json, &self.text[self.at..]) {
            (false, [b'n', b'i', b'l', ..]) => 3,
            (true, [b'n', b'u', b'l', b'l', ..]) => 4,
            _ => return None,
        };
        Some(NIL)
    }

    #[inline(always)]
    fn integer(&mut self) -> Option<Value> {
        match self.tiny_number() {
            Some(number) => Some(small(number)),
            None => self.any_integer(),
        }
    }

    fn any_integer(&mut self) -> Option<Value> {
        self.value(0).filter(|it| matches!(self.values.get(*it), Data::Int(_)))
    }

    /// Reads the list that a read of `key` returned.
    fn read_list(&mut self, key: Value) -> Option<Prefix> {
        self.at += 1;
        let (begin, list) = (self.at, self.values.lists.latest(key));
        let text = &self.text[begin..];
        let shared = self.text_of(list).shared_with(text);
        let known = Prefix { list, length: shared.0 as u32 };
        self.at += shared.1;
        let mut more = match known.length {
            0 => self.blanks()? != b']' || !self.take(b']'),
            _ => self.next_item()?,
        };
        if !more {
            return Some(known);
        }
        // The text is put back only when its elements are in a list.
        let (mut stored, first) = (std::mem::take(self.text_of(list)), self.items.len());
        if stored.ends.is_empty() {
            stored.ends.reserve(USUAL_LENGTH);
            stored.text.reserve(4 * USUAL_LENGTH);
        }
        stored.ends.truncate(shared.0);
        while more {
            let element = self.integer()?;
            self.items.push(element);
            stored.ends.push((self.at - begin) as u32);
            more = self.next_item()?;
        }
        stored.text.truncate(shared.1);
        stored.text.extend_from_slice(&text[shared.1..*stored.ends.last()? as usize]);
        stored.text.extend_from_slice(&[0; 16]);
        let prefix = self.values.lists.add(key, known, &self.items[first..]);
        self.items.truncate(first);
        *self.text_of(prefix.list) = stored;
        Some(prefix)
    }

    #[inline(always)]
    fn text_of(&mut self, list: u32) -> &mut ListText {
        if self.list_texts.len() <= list as usize {
            self.list_texts.resize_with(list as usize + 1, ListText::default);
        }
        &mut self.list_texts[list as usize]
    }
}
