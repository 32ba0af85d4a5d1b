//! Reads the events of a file: maps of EDN, objects of JSON, or lines of Jepsen's log.

use super::scanner::{Number, Scanner};
use crate::history::values::{Data, Value, Values, NIL};
use pyo3::prelude::*;
use pyo3::types::PyBytes;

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
    /// A bit for the name of each field, by its place in `Events::names`.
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
}

/// The names of the fields of `Event`, in the order of their bits.
const NAMES: [&str; 12] = [
    "process", "type", "f", "key", "value", "result", "error", "node", "index", "of", "position",
    "time",
];

/// What comes next in a file.
enum Found {
    /// An event, with the offset of its text.
    Event(Event, usize),
    End,
}

pub struct Events {
    syntax: Syntax,
    pub values: Values,
    /// The names of the fields that the events have, besides `NAMES`.
    pub other_names: Vec<Vec<u8>>,
    /// The brackets around all events, if there are any.
    pub brackets: Option<(u8, u8)>,
    began: bool,
    items: Vec<Value>,
}

impl Events {
    pub fn new(syntax: Syntax) -> Self {
        let (values, other_names, items) = (Values::new(), Vec::new(), Vec::new());
        Events { syntax, values, other_names, brackets: None, began: false, items }
    }

    /// Passes each event of a Python file to `add`, with its text. Returns false as soon as the
    /// file is not plain, or `add` returns None.
    pub fn read(
        &mut self,
        file: &Bound<'_, PyAny>,
        mut add: impl FnMut(&Event, &[u8], &Values) -> Option<()>,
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
                        if add(&event, &text[begin..at], &self.values).is_none() {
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
        let mut scanner = Scanner { text, at: *at, json, values, items };
        let mut brackets = self.brackets;
        let found = match &self.syntax {
            Syntax::Log(head) => line(&mut scanner, head),
            _ => match before_event(&mut scanner, self.began, &mut brackets) {
                Some(true) => map(&mut scanner, &mut self.other_names),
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
            (Some(b';'), _) if !scanner.json => drop(scanner.skip(|it| it != b'\n' && it < 128)),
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
fn map(scanner: &mut Scanner, other_names: &mut Vec<Vec<u8>>) -> Option<Found> {
    let begin = scanner.at;
    if !scanner.json && scanner.take(b'#') {
        scanner.peek().filter(u8::is_ascii_alphabetic)?;
        scanner.skip(|it| it.is_ascii_alphanumeric() || it == b'.');
    }
    scanner.take(b'{').then_some(())?;
    let mut event = Event::default();
    while scanner.blanks()? != b'}' {
        let name = name(scanner, event.fields == 0)?;
        scanner.blanks()?;
        let bit = field(scanner, &mut event, name, other_names)?;
        (bit < 64 && event.fields >> bit & 1 == 0).then(|| event.fields |= 1 << bit)?;
    }
    scanner.at += 1;
    // Python would look for other names of the function.
    (scanner.json || event.f != NIL).then_some(())?;
    finished(scanner, event, begin)
}

/// Reads the name of a field.
#[inline(always)]
fn name<'a>(scanner: &mut Scanner<'a>, first: bool) -> Option<&'a [u8]> {
    if !scanner.json {
        return scanner.take(b':').then(|| scanner.token())?;
    }
    (first || scanner.take(b',')).then(|| scanner.blanks())??;
    let name = scanner.take(b'"').then(|| scanner.skip(|it| it != b'"' && it != b'\\'))?;
    scanner.take(b'"').then(|| scanner.blanks())??;
    scanner.take(b':').then_some(name)
}

/// Reads the value of a field. Returns the bit of its name.
#[inline(always)]
fn field(
    scanner: &mut Scanner,
    event: &mut Event,
    name: &[u8],
    other_names: &mut Vec<Vec<u8>>,
) -> Option<usize> {
    let mut ignored = NIL;
    let (bit, slot) = match name {
        b"process" if scanner.peek()?.is_ascii_digit() => {
            let number = whole_number(scanner)??;
            event.process = scanner.values.add(Data::Int(number))?;
            return Some(0);
        }
        b"process" => (0, &mut event.process),
        b"type" => (1, &mut event.kind),
        b"f" => (2, &mut event.f),
        b"key" => (3, &mut event.key),
        b"value" => (4, &mut event.value),
        b"result" => (5, &mut event.result),
        b"error" => (6, &mut event.error),
        b"node" => (7, &mut event.node),
        b"index" => return whole_number(scanner).map(|it| event.index = it).and(Some(8)),
        b"of" => return whole_number(scanner).map(|it| event.of = it).and(Some(9)),
        b"position" => return whole_number(scanner).map(|it| event.position = it).and(Some(10)),
        b"time" => {
            event.time = scanner.number();
            return (event.time.is_some() || scanner.value(0)? == NIL).then_some(11);
        }
        _ => {
            let place = other_names.iter().position(|it| it == name).unwrap_or_else(|| {
                other_names.push(name.to_vec());
                other_names.len() - 1
            });
            (NAMES.len() + place, &mut ignored)
        }
    };
    *slot = value(scanner)?;
    Some(bit)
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
    let is_blank = |it| it == b' ' || it == b'\t' || it == b'\r';
    scanner.skip(|it| it == b'\n' || it == b'\r');
    let begin = scanner.at;
    let text = scanner.skip(|it| it != b'\n');
    if scanner.peek().is_none() {
        return text.is_empty().then_some(Found::End);
    }
    let end = scanner.at;
    scanner.at = begin + text.starts_with(head).then_some(head.len())?;
    let mut event = Event::default();
    for slot in [&mut event.process, &mut event.kind, &mut event.f, &mut event.value] {
        *slot = value(scanner)?;
        (scanner.at == end || !scanner.skip(is_blank).is_empty()).then_some(())?;
    }
    let rest = std::mem::replace(&mut scanner.at, end);
    if rest != end {
        event.error = (rest < end).then(|| scanner.unusual(rest))??;
    }
    finished(scanner, event, begin)
}

/// The names of the fields in a set of bits.
pub fn names(fields: u64, other_names: &[Vec<u8>]) -> Vec<String> {
    let others = other_names.iter().map(|it| String::from_utf8_lossy(it).into_owned());
    let all = NAMES.into_iter().map(String::from).chain(others).take(64);
    all.enumerate().filter(|(bit, _)| fields >> bit & 1 != 0).map(|(_, name)| name).collect()
}
