//! The values of operations. Equal values have the same number, also within lists.
//!
//! Transactions are the exception: each one has its own number, because few of them are equal.

use super::list_index::ListIndex;
use super::steps::{Lists, Step};
use hashbrown::HashTable;
use pyo3::{Py, PyAny};
use rustc_hash::{FxBuildHasher, FxHashMap};
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Mutex;

/// The number of a value. Small whole numbers need no entry: they have the highest bit set.
pub type Value = u32;

pub const NIL: Value = 0;
pub const FALSE: Value = 1;
pub const TRUE: Value = 2;
const SMALL: u32 = 1 << 31;

/// The content of a value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Data<'a> {
    Nil,
    Bool(bool),
    Int(i64),
    /// Never a whole number.
    Float(f64),
    /// UTF-8. A keyword begins with its colon.
    Text(&'a [u8]),
    List(&'a [Value]),
    /// The source text of a value that only Python can read, such as a map.
    Unusual(&'a [u8]),
    /// The steps of a transaction, and whether the answers of its reads belong to the value.
    Transaction(&'a [Step], bool),
}

/// The type of a value, as far as the meaning of a history can depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Type {
    Nil,
    False,
    True,
    Int,
    Float,
    EmptyText,
    /// A text such as `"12"` (`harness.histories.text_numbers`).
    NumberText,
    Text,
    Unusual,
    List,
}

/// The number of the form of a value: its type and, for a list, the forms of its items.
pub type Form = u32;

/// These bits are in the form of a transaction, and in that of its call. The lower bits say which
/// kinds of steps it has.
const TRANSACTION: Form = 1 << 31;
const CALLED: Form = 1 << 30;

/// Up to this length, the form of a list has the form of each item. Otherwise it has that of the
/// first item, and the set of the types within the list.
const SHORT: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct ListForm {
    /// A bit for each type within the list, at any depth.
    types: u16,
    /// Whether the list may be a transaction or contain one: it begins with a list such as
    /// `[:append 1 2]`.
    nested: bool,
    /// At most `SHORT + 1`.
    length: u8,
    items: [Form; SHORT],
}

#[derive(Clone, Copy)]
struct Entry {
    form: Form,
    start: u32,
    length: u32,
}

/// Where a new value belongs: under its highest item, or under its hash.
enum Free {
    InIndex(Value),
    InTable(u32),
}

/// A set of values. Neighbouring numbers share a word, so a million of them fit in the cache.
#[derive(Default)]
pub struct ValueSet(FxHashMap<u32, u64>);

impl ValueSet {
    /// Returns whether the value is new.
    #[inline]
    pub fn insert(&mut self, value: Value) -> bool {
        let (word, bit) = (self.0.entry(value / 64).or_default(), 1 << (value % 64));
        std::mem::replace(word, *word | bit) & bit == 0
    }

    #[inline]
    pub fn contains(&self, value: Value) -> bool {
        self.0.get(&(value / 64)).is_some_and(|word| word >> (value % 64) & 1 != 0)
    }
}

/// All values of a history. Make it with `new`, which adds the constants.
#[derive(Default)]
pub struct Values {
    entries: Vec<Entry>,
    bytes: Vec<u8>,
    items: Vec<Value>,
    list_index: ListIndex,
    /// Each other value with its hash, so that the table can grow without reading the values.
    known: HashTable<(Value, u32)>,
    list_forms: Vec<ListForm>,
    known_forms: FxHashMap<ListForm, Form>,
    /// The steps of all transactions, and the lists that they have read.
    pub steps: Vec<Step>,
    pub lists: Lists,
    /// The Python objects of long lists, which are made only once.
    pub objects: Mutex<FxHashMap<Value, Py<PyAny>>>,
}

impl Values {
    pub fn new() -> Self {
        let constant = |it: Type| Entry { form: it as Form, start: 0, length: 0 };
        Values {
            entries: [Type::Nil, Type::False, Type::True].map(constant).to_vec(),
            ..Values::default()
        }
    }

    /// The number of a value. None if there are too many values for 32 bits.
    #[inline(always)]
    pub fn add(&mut self, data: Data) -> Option<Value> {
        match without_entry(data) {
            None => self.with_entry(data),
            found => found,
        }
    }

    fn with_entry(&mut self, data: Data) -> Option<Value> {
        let free = match self.lookup(data) {
            Ok(value) => return Some(value),
            Err(free) => free,
        };
        let value = self.insert(data)?;
        match free {
            Free::InIndex(item) => self.list_index.add(item, value),
            Free::InTable(hash) => {
                self.known.insert_unique(widened(hash), (value, hash), |it| widened(it.1));
            }
        }
        Some(value)
    }

    /// The number of a value, if it has one.
    pub fn find(&self, data: Data) -> Option<Value> {
        without_entry(data).or_else(|| self.lookup(data).ok())
    }

    #[inline]
    fn lookup(&self, data: Data) -> Result<Value, Free> {
        if let Data::List(items) = data {
            let highest = items.iter().copied().max().unwrap_or(NIL);
            for candidate in self.list_index.places(highest) {
                let value = candidate.ok_or(Free::InIndex(highest))?;
                if matches!(self.get(value), Data::List(other) if other.iter().eq(items)) {
                    return Ok(value);
                }
            }
        }
        let hash = hash(data);
        let same = |it: &(Value, u32)| it.1 == hash && self.get(it.0) == data;
        self.known.find(widened(hash), same).map(|it| it.0).ok_or(Free::InTable(hash))
    }

    fn insert(&mut self, data: Data) -> Option<Value> {
        let mut store = |kind: Type, bytes: &[u8]| {
            self.bytes.extend_from_slice(bytes);
            (kind as Form, self.bytes.len(), bytes.len())
        };
        let (form, end, length) = match data {
            Data::Int(number) => store(Type::Int, &number.to_ne_bytes()),
            Data::Float(number) => store(Type::Float, &number.to_ne_bytes()),
            Data::Text([]) => store(Type::EmptyText, &[]),
            Data::Text(text) if is_number(text) => store(Type::NumberText, text),
            Data::Text(text) => store(Type::Text, text),
            Data::Unusual(text) => store(Type::Unusual, text),
            Data::List(items) => {
                self.items.extend_from_slice(items);
                (self.list_form(items), self.items.len(), items.len())
            }
            Data::Nil | Data::Bool(_) => unreachable!("constants have their entries"),
            Data::Transaction(..) => return None,
        };
        self.push(form, end, length)
    }

    #[inline]
    fn push(&mut self, form: Form, end: usize, length: usize) -> Option<Value> {
        let value = u32::try_from(self.entries.len()).ok().filter(|it| *it < SMALL)?;
        let (end, length) = (u32::try_from(end).ok()?, length as u32);
        self.entries.push(Entry { form, start: end - length, length });
        Some(value)
    }

    /// Makes a transaction of the steps from `first` on. `traits` says which kinds they are.
    #[inline]
    pub fn add_transaction(&mut self, first: usize, traits: u16) -> Option<Value> {
        self.push(TRANSACTION | Form::from(traits), self.steps.len(), self.steps.len() - first)
    }

    /// Lets the call and the completion of a transaction share their steps. None if they differ in
    /// more than the answers. The completion must be the last transaction that was added.
    #[inline]
    pub fn share_steps(&mut self, called: Value, answer: Value) -> Option<()> {
        if !self.is_transaction(called) || !self.is_transaction(answer) {
            return Some(());
        }
        let [call, completion] = [called, answer].map(|it| self.entries[it as usize]);
        let (before, answered) = self.steps.split_at_mut(completion.start as usize);
        (answered.len() == call.length as usize).then_some(())?;
        for (step, answered) in before[call.start as usize..].iter_mut().zip(answered) {
            (*step == answered.asked()).then(|| *step = *answered)?;
        }
        self.steps.truncate(completion.start as usize);
        self.entries[called as usize].form |= CALLED;
        self.entries[answer as usize].start = call.start;
        Some(())
    }

    /// The places of the steps of a transaction. Nil and the empty list have no steps.
    #[inline]
    pub fn steps_of(&self, value: Value) -> Option<Range<u32>> {
        if self.is_transaction(value) {
            let Entry { start, length, .. } = self.entries[value as usize];
            return Some(start..start + length);
        }
        matches!(self.get(value), Data::Nil | Data::List([])).then_some(0..0)
    }

    #[inline]
    pub fn is_transaction(&self, value: Value) -> bool {
        self.form(value) >= TRANSACTION
    }

    fn list_form(&mut self, items: &[Value]) -> Form {
        let mut form = ListForm { length: items.len().min(SHORT + 1) as u8, ..Default::default() };
        for item in items {
            let inner = self.list(*item);
            form.types |= inner.map_or_else(|| 1 << self.form(*item), |it| it.types);
            form.nested |= inner.is_some_and(|it| it.nested);
        }
        if let Some(Data::List(&[name, _, _])) = items.first().map(|it| self.get(*it)) {
            form.nested |= matches!(self.get(name), Data::Text(_));
        }
        let exact = if items.len() <= SHORT { SHORT } else { 1 };
        for (place, item) in items.iter().enumerate().take(if form.nested { 0 } else { exact }) {
            form.items[place] = self.form(*item);
        }
        *self.known_forms.entry(form).or_insert_with(|| {
            self.list_forms.push(form);
            Type::List as Form + self.list_forms.len() as Form - 1
        })
    }

    #[inline(always)]
    pub fn get(&self, value: Value) -> Data<'_> {
        if value >= SMALL {
            return Data::Int((value - SMALL).into());
        }
        let Entry { form, start, length } = self.entries[value as usize];
        let range = start as usize..(start + length) as usize;
        if form >= TRANSACTION {
            return Data::Transaction(&self.steps[range], form & CALLED == 0);
        }
        if form >= Type::List as Form {
            return Data::List(&self.items[range]);
        }
        let bytes = &self.bytes[range];
        let number = || bytes.try_into().expect("a number has eight bytes");
        match form {
            _ if value == NIL => Data::Nil,
            _ if value <= TRUE => Data::Bool(value == TRUE),
            _ if form == Type::Int as Form => Data::Int(i64::from_ne_bytes(number())),
            _ if form == Type::Float as Form => Data::Float(f64::from_ne_bytes(number())),
            _ if form == Type::Unusual as Form => Data::Unusual(bytes),
            _ => Data::Text(bytes),
        }
    }

    #[inline]
    pub fn form(&self, value: Value) -> Form {
        if value >= SMALL {
            return Type::Int as Form;
        }
        self.entries[value as usize].form
    }

    #[inline]
    fn list(&self, value: Value) -> Option<&ListForm> {
        self.list_forms.get(self.form(value).checked_sub(Type::List as Form)? as usize)
    }

    /// The number, if the value is a whole number.
    #[inline]
    pub fn integer(&self, value: Value) -> Option<i64> {
        let Data::Int(number) = self.get(value) else { return None };
        Some(number)
    }

    /// The items of a list of two.
    #[inline]
    pub fn pair(&self, value: Value) -> Option<(Value, Value)> {
        match self.get(value) {
            Data::List(&[first, second]) => Some((first, second)),
            _ => None,
        }
    }

    /// Whether the number of a value does not show which values are equal to it in Python. This is
    /// so for unusual values, and for lists with true or false, which are equal to 1 and 0.
    #[inline]
    pub fn is_unusual(&self, value: Value) -> bool {
        const TYPES: u16 =
            1 << Type::Unusual as u8 | 1 << Type::False as u8 | 1 << Type::True as u8;
        match self.list(value) {
            Some(list) => list.types & TYPES != 0,
            None => self.form(value) == Type::Unusual as Form,
        }
    }

    /// Whether a value is a list that may be a transaction, or contain one.
    pub fn is_nested(&self, value: Value) -> bool {
        self.list(value).is_some_and(|it| it.nested)
    }

    /// All keywords, and all texts that are not ASCII.
    pub fn special_texts(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.entries.len() as Value).filter_map(|it| match self.get(it) {
            Data::Text(text) if !text.is_ascii() || text.starts_with(b":") => Some(text),
            _ => None,
        })
    }
}

/// The value of a natural number below 2³⁰.
#[inline(always)]
pub fn small(number: u32) -> Value {
    SMALL + number
}

/// The value for comparisons. In Python, true is equal to 1, and false to 0.
#[inline]
pub fn compared(value: Value) -> Value {
    match value {
        FALSE => SMALL,
        TRUE => SMALL + 1,
        _ => value,
    }
}

#[inline]
fn without_entry(data: Data) -> Option<Value> {
    match data {
        Data::Nil => Some(NIL),
        Data::Bool(truth) => Some(if truth { TRUE } else { FALSE }),
        Data::Int(number) if (0..i64::from(SMALL - 1)).contains(&number) => {
            Some(SMALL + number as u32)
        }
        _ => None,
    }
}

#[inline]
fn hash(data: Data) -> u32 {
    (match data {
        Data::Int(number) => FxBuildHasher.hash_one(number),
        Data::Float(number) => FxBuildHasher.hash_one(number.to_bits()),
        Data::Text(text) | Data::Unusual(text) => FxBuildHasher.hash_one(text),
        Data::List(items) => FxBuildHasher.hash_one(items),
        Data::Nil | Data::Bool(_) | Data::Transaction(..) => 0,
    }) as u32
}

/// The hash table needs random bits at both ends of 64.
#[inline]
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

/// Whether a text is a number for `harness.histories.text_numbers`.
fn is_number(text: &[u8]) -> bool {
    let digits =
        |it: &[u8], most| (1..=most).contains(&it.len()) && it.iter().all(u8::is_ascii_digit);
    let mut parts = text.strip_prefix(b"-").unwrap_or(text).splitn(2, |it| *it == b'.');
    parts.next().is_some_and(|whole| digits(whole, 18) && (whole[0] != b'0' || whole.len() == 1))
        && parts.next().is_none_or(|fraction| digits(fraction, 15))
}
