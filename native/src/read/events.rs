//! Reads the events of a file: maps of EDN, objects of JSON, or lines of Jepsen's log.

use super::names::{Names, USUAL};
use super::scanner::{Number, Scanner, Word};
use super::transactions::ListText;
use crate::history::values::{Data, NIL, Value, Values};
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::ops::Range;

/// How many bytes are read at once, and the length of the longest event.
const CHUNK: usize = 1 << 18;
const LONGEST: usize = 1 << 28;

pub enum Syntax {
    Edn,
    Json,
    /// Each line begins with the same text, followed by process, type, function, value and error.
    Log(Vec<u8>),
}

/// The fields of an event, as they are in the file.
#[derive(Default)]
pub struct Event {
    /// A bit for the name of each field, by its place in `Names`.
    pub fields: u64,
    pub process: Value,
    pub kind: Value,
    pub f: Value,
    pub key: Value,
    pub value: Value,
    pub result: Value,
    pub error: Value,
    pub node: Value,
    pub index: Option<i64>,
    pub of: Option<i64>,
    pub position: Option<i64>,
    pub time: Option<Number>,
    /// A list of all unusual values in the event, or nil.
    pub unusual: Value,
    /// Where the field `value` is in the text of a map.
    pub value_text: Range<usize>,
}

/// What comes next in a file.
enum Found {
    /// An event, with the offset of its text.
    Event(Event, usize),
    End,
}

pub struct Events {
    syntax: Syntax,
    pub values: Values,
    pub names: Names,
    /// The brackets around all events, if there are any.
    pub brackets: Option<(u8, u8)>,
    began: bool,
    items: Vec<Value>,
    words: [Word; 256],
    list_texts: Vec<ListText>,
}

impl Events {
    pub fn new(syntax: Syntax) -> Self {
        let (values, names, items) = (Values::new(), Names::new(), Vec::new());
        Events {
            syntax,
            values,
            names,
            brackets: None,
            began: false,
            items,
            words: [Word::default(); 256],
            list_texts: Vec::new(),
        }
    }

    /// Passes each event of a Python file to `add`, with its text. Returns false as soon as the
    /// file is not plain, or `add` returns None.
    pub fn read(
        &mut self,
        file: &Bound<'_, PyAny>,
        mut add: impl FnMut(&Event, &[u8], &mut Values) -> Option<()>,
    ) -> PyResult<bool> {
        let mut text: Vec<u8> = Vec::new();
        while text.len() < LONGEST {
            file.py().check_signals()?;
            let more = file.call_method1("read", (CHUNK.max(text.len()),))?;
            let more = more.cast::<PyBytes>()?.as_bytes();
            text.extend_from_slice(more);
            let mut done = 0;
            loop {
                let mut at = done;
                match self.next(&text, &mut at) {
                    Some(Found::Event(event, begin)) => {
                        if add(&event, &text[begin..at], &mut self.values).is_none() {
                            return Ok(false);
                        }
                        done = at;
                    }
                    Some(Found::End) if more.is_empty() => return Ok(true),
                    // The rest of the event may be in the next chunk.
                    _ if !more.is_empty() && at + 1 >= text.len() => break,
                    _ => return Ok(false),
                }
            }
            text.drain(..done);
        }
        Ok(false)
    }

    /// Reads from the offset `at`, and moves it to where reading has ended.
    #[inline]
    fn next(&mut self, text: &[u8], at: &mut usize) -> Option<Found> {
        self.items.clear();
        let json = matches!(self.syntax, Syntax::Json);
        let (values, items) = (&mut self.values, &mut self.items);
        let (words, list_texts) = (&mut self.words, &mut self.list_texts);
        let mut scanner = Scanner { text, at: *at, json, values, items, words, list_texts };
        let mut brackets = self.brackets;
        let found = match &self.syntax {
            Syntax::Log(head) => line(&mut scanner, head),
            _ => match before_event(&mut scanner, self.began, &mut brackets) {
                Some(true) => map(&mut scanner, &mut self.names),
                Some(false) => Some(Found::End),
                None => None,
            },
        };
        *at = scanner.at;
        if let Some(Found::Event(..)) = found {
            (self.began, self.brackets) = (true, brackets);
        }
        found
    }
}

/// Skips the text between events. Returns whether an event follows, or else the end of the text.
#[inline]
fn before_event(
    scanner: &mut Scanner,
    began: bool,
    brackets: &mut Option<(u8, u8)>,
) -> Option<bool> {
    let mut closed = false;
    loop {
        match (scanner.blanks(), *brackets) {
            (None, _) => return (closed || brackets.is_none()).then_some(false),
            (Some(b';'), _) if !scanner.json => {
                // Python looks for keywords in comments too, and may end lines at a single `\r`.
                let comment = scanner.skip(|it| it != b'\n');
                let comment = comment.strip_suffix(b"\r").unwrap_or(comment);
                comment.iter().all(|it| it.is_ascii() && !b":\r".contains(it)).then_some(())?;
            }
            _ if closed => return None,
            (Some(b'{' | b'#'), _) => return Some(true),
            (Some(b','), Some(_)) => scanner.at += 1,
            (Some(byte), Some((_, closing))) if byte == closing => closed = scanner.take(byte),
            (Some(byte @ (b'[' | b'(')), None) if !began => {
                *brackets = Some((byte, if byte == b'[' { b']' } else { b')' }));
                scanner.at += 1;
            }
            _ => return None,
        }
    }
}

/// Reads a map of EDN, perhaps with a tag, or an object of JSON.
#[inline]
fn map(scanner: &mut Scanner, names: &mut Names) -> Option<Found> {
    let begin = scanner.at;
    if !scanner.json && scanner.take(b'#') {
        scanner.peek().filter(u8::is_ascii_alphabetic)?;
        scanner.skip(|it| it.is_ascii_alphanumeric() || it == b'.');
    }
    scanner.take(b'{').then_some(())?;
    let (mut event, mut last) = (Event::default(), None);
    while let Some(bit) = names.next(scanner, last)? {
        scanner.blanks()?;
        field(scanner, &mut event, bit, begin)?;
        (event.fields >> bit & 1 == 0).then(|| event.fields |= 1 << bit)?;
        last = Some(bit);
    }
    // Python would look for other names of the function. A transaction needs none.
    let needs_none =
        || scanner.values.is_transaction(event.value) && event.fields >> USUAL.len() == 0;
    (scanner.json || event.f != NIL || needs_none()).then_some(())?;
    finished(scanner, event, begin)
}

/// Reads a field of the event at `begin`. `bit` is the place of its name in `names::USUAL`.
#[inline(always)]
fn field(scanner: &mut Scanner, event: &mut Event, bit: usize, begin: usize) -> Option<()> {
    match bit {
        0 if scanner.peek()?.is_ascii_digit() => {
            let number = whole_number(scanner)??;
            event.process = scanner.values.add(Data::Int(number))?;
        }
        0 => event.process = value(scanner)?,
        1 => event.kind = value(scanner)?,
        2 => event.f = value(scanner)?,
        3 => event.key = value(scanner)?,
        4 => {
            let start = scanner.at - begin;
            event.value = argument(scanner)?;
            event.value_text = start..scanner.at - begin;
        }
        5 => event.result = value(scanner)?,
        6 => event.error = value(scanner)?,
        7 => event.node = value(scanner)?,
        8 => event.index = whole_number(scanner)?,
        9 => event.of = whole_number(scanner)?,
        10 => event.position = whole_number(scanner)?,
        11 => {
            event.time = scanner.number();
            (event.time.is_some() || scanner.value(0)? == NIL).then_some(())?;
        }
        _ => drop(value(scanner)?),
    }
    Some(())
}

/// Reads a value. An unusual one also stays in `scanner.items`.
#[inline(always)]
fn value(scanner: &mut Scanner) -> Option<Value> {
    let value = scanner.value(0)?;
    if scanner.values.is_unusual(value) {
        scanner.items.push(value);
    }
    Some(value)
}

/// Reads a value that may be a transaction.
#[inline(always)]
fn argument(scanner: &mut Scanner) -> Option<Value> {
    match scanner.transaction() {
        None => value(scanner),
        found => found,
    }
}

/// Reads a whole number or nil.
#[inline(always)]
fn whole_number(scanner: &mut Scanner) -> Option<Option<i64>> {
    match scanner.number() {
        Some(Number::Int(number)) => Some(Some(number)),
        Some(Number::Float(_)) => None,
        None => (scanner.value(0)? == NIL).then_some(None),
    }
}

#[inline(always)]
fn finished(scanner: &mut Scanner, mut event: Event, begin: usize) -> Option<Found> {
    if !scanner.items.is_empty() {
        event.unusual = scanner.values.add(Data::List(scanner.items))?;
    }
    Some(Found::Event(event, begin))
}

/// Reads a line of Jepsen's log.
fn line(scanner: &mut Scanner, head: &[u8]) -> Option<Found> {
    let is_blank = |it| it == b' ' || it == b'\t';
    while scanner.take(b'\n')
        || (scanner.text[scanner.at..].starts_with(b"\r\n") && scanner.take(b'\r'))
    {}
    let begin = scanner.at;
    let text = scanner.skip(|it| it != b'\n');
    if scanner.peek().is_none() {
        return text.is_empty().then_some(Found::End);
    }
    let end = scanner.at - usize::from(text.ends_with(b"\r"));
    scanner.at = begin + text.starts_with(head).then_some(head.len())?;
    // For Python, the processes -0 and 0 of a log are different.
    (scanner.peek()? != b'-').then_some(())?;
    let mut event = Event::default();
    for slot in [&mut event.process, &mut event.kind, &mut event.f, &mut event.value] {
        *slot = argument(scanner)?;
        (scanner.at == end || !scanner.skip(is_blank).is_empty()).then_some(())?;
    }
    let rest = std::mem::replace(&mut scanner.at, end);
    if rest != end {
        event.error = (rest < end).then(|| scanner.unusual(rest))??;
    }
    finished(scanner, event, begin)
}
