//! The events of a file, paired into operations, and the sample that Python reads.

use super::events::{Event, Events, Syntax};
use super::forms::{EventForm, OperationForm, shortened, sources};
use super::rules;
use super::scanner::Number;
use crate::history::objects::object_of;
use crate::history::rows::Rows;
use crate::history::table::NEVER;
use crate::history::values::{Data, NIL, Value, Values};
use pyo3::prelude::*;
use rustc_hash::FxHashMap;

/// If a sample has more events than this, and more than a quarter of all, it would save little.
const LARGE_SAMPLE: usize = 10_000;

/// A call that has not ended.
struct Open {
    row: u32,
    place: usize,
    form: u32,
    text: Vec<u8>,
}

/// Operations with the fields of their events. Each vector without a comment is a column.
#[derive(Default)]
pub struct Pairs {
    pub form: Vec<u32>,
    pub index: Vec<i64>,
    pub process: Vec<Value>,
    pub key: Vec<Value>,
    pub called: Vec<Value>,
    pub answer: Vec<Value>,
    /// The times in the file. A float is stored as its bits.
    pub start: Vec<i64>,
    pub end: Vec<i64>,
    pub position: Vec<i64>,
    /// The events of clients in the order of the file: twice the row, plus one for a completion.
    pub events: Vec<u32>,
    pub event_forms: Vec<EventForm>,
    /// Each form, with the row of the operation that stands for it in the sample.
    pub forms: Vec<(OperationForm, u32)>,
    /// Row → its answer in the sample, if that is shorter than the real one.
    pub short_answers: FxHashMap<usize, Value>,
}

/// Pairs events while a file is read.
#[derive(Default)]
struct Pairing {
    pairs: Pairs,
    known_events: FxHashMap<EventForm, u32>,
    known_operations: FxHashMap<OperationForm, u32>,
    open: FxHashMap<Value, Open>,
    spare_texts: Vec<Vec<u8>>,
    /// The events of the sample, with their places in the file.
    sample: Vec<(usize, Vec<u8>)>,
    places: usize,
    fields: u64,
    last_index: Option<i64>,
    /// Process → its last operation, if the outcome is unknown.
    unknown: FxHashMap<Value, u32>,
    /// Calls after such an operation: the rows of the first one and of the operation, and how many.
    again: Option<(u32, u32, usize)>,
    /// The attributes that are collected from event to event.
    recording: Recording,
}

impl Pairing {
    #[inline]
    fn add(&mut self, event: &Event, text: &[u8], values: &mut Values) -> Option<()> {
        let place = self.places;
        self.places += 1;
        self.fields |= event.fields;
        self.recording.lacks_index |= event.index.is_none();
        let time = event.time.map_or(NEVER, |it| self.note_time(it));
        if word(values, event.process) == b"nemesis" {
            return self.keep(place, text);
        }
        let form = EventForm::of(event, values)?;
        let forms = &mut self.pairs.event_forms;
        let form = *self.known_events.entry(form).or_insert_with(|| {
            forms.push(form);
            forms.len() as u32 - 1
        });
        if let Some(index) = event.index {
            (index > self.last_index.replace(index).unwrap_or(-1)).then_some(())?;
        }
        let kind = word(values, event.kind);
        if kind == b"invoke" {
            return self.call(event, text, place, form, time);
        }
        let open = self.open.remove(&event.process)?;
        let (pairs, row) = (&mut self.pairs, open.row as usize);
        let fits = matches!(kind, b"ok" | b"fail" | b"info")
            && [NIL, pairs.event_forms[open.form as usize].f].contains(&event.f)
            && event.of.is_none_or(|it| it == pairs.index[row]);
        fits.then_some(())?;
        let (is_ok, is_unknown) = (kind == b"ok", kind == b"info");
        pairs.answer[row] = if event.value == NIL { event.result } else { event.value };
        values.share_steps(pairs.called[row], pairs.answer[row])?;
        pairs.end[row] = time;
        if let Some(position) = event.position {
            pairs.position.resize(pairs.position.len().max(row + 1), NEVER);
            pairs.position[row] = position;
        }
        pairs.events.push(2 * open.row + 1);
        if is_unknown {
            self.unknown.insert(event.process, open.row);
        }
        if self.close(open, Some(form), is_ok, values)? {
            // If the call had a list, the short answer could be equal to it.
            let call = [self.pairs.key[row], self.pairs.called[row]];
            let has_list = call.iter().any(|it| matches!(values.get(*it), Data::List(_)));
            if let Some((answer, text)) =
                shortened(event, text, values).filter(|_| is_ok && !has_list)
            {
                self.pairs.short_answers.insert(row, answer);
                return self.keep(place, &text);
            }
            self.keep(place, text)?;
        }
        Some(())
    }

    #[inline]
    fn note_time(&mut self, time: Number) -> i64 {
        let (number, stored) = match time {
            Number::Int(it) => (it as f64, it),
            Number::Float(it) => (it, it.to_bits() as i64),
        };
        self.recording.float_times |= matches!(time, Number::Float(_));
        let (low, high) = self.recording.times.unwrap_or((number, number));
        self.recording.times = Some((low.min(number), high.max(number)));
        stored
    }

    #[inline]
    fn call(
        &mut self,
        event: &Event,
        text: &[u8],
        place: usize,
        form: u32,
        time: i64,
    ) -> Option<()> {
        let pairs = &mut self.pairs;
        let row = u32::try_from(pairs.form.len()).ok().filter(|it| *it < 1 << 30)?;
        pairs.form.push(0);
        pairs.index.push(event.index.unwrap_or(place as i64));
        pairs.process.push(event.process);
        pairs.key.push(event.key);
        pairs.called.push(event.value);
        pairs.answer.push(NIL);
        pairs.start.push(time);
        pairs.end.push(NEVER);
        pairs.events.push(2 * row);
        if let Some(before) = self.unknown.remove(&event.process) {
            self.again.get_or_insert((row, before, 0)).2 += 1;
        }
        let mut copy = self.spare_texts.pop().unwrap_or_default();
        copy.clear();
        copy.extend_from_slice(text);
        self.open
            .insert(event.process, Open { row, place, form, text: copy })
            .is_none()
            .then_some(())
    }

    /// Gives an operation its form. Returns whether it is new. Then the call is in the sample.
    #[inline]
    fn close(&mut self, open: Open, end: Option<u32>, ok: bool, values: &Values) -> Option<bool> {
        let (pairs, row) = (&mut self.pairs, open.row as usize);
        let sources = sources(pairs.key[row], pairs.called[row], pairs.answer[row], values);
        let form = OperationForm::of(open.form, end, ok, &sources, values);
        let next = pairs.forms.len() as u32;
        pairs.form[row] = *self.known_operations.entry(form).or_insert(next);
        let is_new = pairs.form[row] == next;
        if is_new {
            pairs.forms.push((form, open.row));
            self.recording.nested |= sources.iter().any(|it| values.is_nested(*it));
            self.keep(open.place, &open.text)?;
        }
        self.spare_texts.push(open.text);
        Some(is_new)
    }

    fn keep(&mut self, place: usize, text: &[u8]) -> Option<()> {
        self.sample.push((place, text.to_vec()));
        (self.sample.len() <= LARGE_SAMPLE.max(self.places / 4)).then_some(())
    }
}

/// A text without the colon of a keyword. Empty for other values.
#[inline]
fn word(values: &Values, value: Value) -> &[u8] {
    match values.get(value) {
        Data::Text(text) => text.strip_prefix(b":").unwrap_or(text),
        _ => b"",
    }
}

/// A file that was read. `quorum_harness_native.pyi` explains the attributes.
#[pyclass]
#[derive(Default)]
pub struct Recording {
    content: Option<(Pairs, Values)>,
    #[pyo3(get)]
    sample: Vec<u8>,
    #[pyo3(get)]
    special_texts: String,
    #[pyo3(get)]
    names: Vec<String>,
    #[pyo3(get)]
    times: Option<(f64, f64)>,
    #[pyo3(get)]
    float_times: bool,
    #[pyo3(get)]
    lacks_index: bool,
    #[pyo3(get)]
    nested: bool,
    #[pyo3(get)]
    has_nemesis: bool,
    #[pyo3(get)]
    again: Option<(Py<PyAny>, i64, i64, usize)>,
}

#[pymethods]
impl Recording {
    /// Reads a binary file from its current position. None if it is not plain.
    #[staticmethod]
    fn read(file: &Bound<'_, PyAny>, syntax: &str, head: &[u8]) -> PyResult<Option<Self>> {
        let mut events = Events::new(match syntax {
            "edn" => Syntax::Edn,
            "json" => Syntax::Json,
            _ => Syntax::Log(head.to_vec()),
        });
        let mut pairing = Pairing::default();
        if !events.read(file, |event, text, values| pairing.add(event, text, values))? {
            return Ok(None);
        }
        let Events { values, names, brackets, .. } = events;
        for (_, open) in std::mem::take(&mut pairing.open) {
            if pairing.close(open, None, false, &values).is_none() {
                return Ok(None);
            }
        }
        let Pairing { pairs, mut sample, recording, .. } = pairing;
        sample.sort_unstable();
        let lines: Vec<Vec<u8>> = sample.into_iter().map(|(_, text)| text).collect();
        let sample = match brackets {
            None => [&lines.join(&b'\n')[..], b"\n"].concat(),
            Some((left, right)) => [&[left], &lines.join(&b",\n"[..])[..], &[right]].concat(),
        };
        let again = pairing.again.map(|(call, before, count)| -> PyResult<_> {
            let (call, before) = (call as usize, before as usize);
            let process = object_of(file.py(), &values, pairs.process[call])?.unbind();
            Ok((process, pairs.index[call], pairs.index[before], count))
        });
        let special_texts = values.special_texts().collect::<Vec<_>>().join(&b'\n');
        Ok(Some(Recording {
            sample,
            special_texts: String::from_utf8_lossy(&special_texts).into_owned(),
            names: names.of(pairing.fields),
            has_nemesis: pairs.events.len() < pairing.places,
            again: again.transpose()?,
            content: Some((pairs, values)),
            ..recording
        }))
    }

    /// Makes the table, which is possible only once. `sample` are the operations that Python has
    /// made of the sample, in the order of the file. Times are multiplied by `scale`. With
    /// `separate`, events with equal times get different ones.
    ///
    /// Returns the rows, the rows without separated times, how the times are ordered, and whether
    /// events may have been recorded twice. None if the core cannot do what Python did.
    fn rows(
        &mut self,
        sample: Vec<Bound<'_, PyAny>>,
        scale: i64,
        separate: bool,
    ) -> Option<(Rows, Option<Rows>, &'static str, bool)> {
        let (pairs, values) = self.content.take()?;
        rules::rows(pairs, values, &sample, scale, separate)
    }
}
