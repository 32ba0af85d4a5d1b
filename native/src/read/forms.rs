//! The forms of events and operations: everything on which their meaning can depend.

use super::events::Event;
use super::names::USUAL;
use super::scanner::Number;
use crate::history::objects::FIRST_FINAL;
use crate::history::values::{Data, Form, NIL, Value, Values};

/// The form of an event. It has the types of the key and the value, and most other fields exactly.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct EventForm {
    fields: u64,
    /// Nil for an ordinary number.
    pub process: Value,
    kind: Value,
    pub f: Value,
    pub error: Value,
    node: Value,
    unusual: Value,
    /// Those of the key, the value and the result.
    pub forms: [Form; 3],
    pub has_index: bool,
    has_position: bool,
    /// Whether the time is a float. None without a time.
    pub float_time: Option<bool>,
}

impl EventForm {
    #[inline]
    pub fn of(event: &Event, values: &Values) -> Option<Self> {
        let process = match values.get(event.process) {
            Data::Int(0..FIRST_FINAL) => NIL,
            Data::Int(_) | Data::Text(_) => event.process,
            _ => return None,
        };
        Some(EventForm {
            fields: event.fields,
            process,
            kind: event.kind,
            f: event.f,
            error: event.error,
            node: event.node,
            unusual: event.unusual,
            forms: [event.key, event.value, event.result].map(|it| values.form(it)),
            has_index: event.index.is_some(),
            has_position: event.position.is_some(),
            float_time: event.time.map(|it| matches!(it, Number::Float(_))),
        })
    }

    /// Whether the event has fields that the core does not keep.
    pub fn has_other_fields(&self) -> bool {
        self.fields >> USUAL.len() != 0
    }
}

/// The number of items that the sample keeps of a long list.
const KEPT: usize = 16;

/// The value and the text of an event with the same form, if its value is a long list of whole
/// numbers. Python would need longer for the final reads of a large set than the core for the file.
pub fn shortened(event: &Event, text: &[u8], values: &mut Values) -> Option<(Value, Vec<u8>)> {
    let Data::List(items) = values.get(event.value) else { return None };
    let number = |it: &Value| values.integer(*it);
    let is_plain = items.len() > KEPT && items.iter().all(|it| number(it).is_some());
    (is_plain && event.result == NIL).then_some(())?;
    let (kept, place) = (items[..KEPT].to_vec(), &event.value_text);
    let bracket = place.start + text[place.clone()].iter().position(|it| b"[({".contains(it))?;
    let numbers: Vec<String> = kept.iter().filter_map(number).map(|it| it.to_string()).collect();
    let text = [&text[..=bracket], numbers.join(",").as_bytes(), &text[place.end - 1..]].concat();
    Some((values.add(Data::List(&kept))?, text))
}

/// The values from which an operation can get its key, its argument and its result.
pub type Sources = [Value; 8];

/// The sources in the key and the value of a call, and in the value of its completion.
#[inline]
pub fn sources(key: Value, called: Value, answer: Value, values: &Values) -> Sources {
    let parts = |it| values.pair(it).unwrap_or((NIL, NIL));
    let ((first, second), (third, fourth)) = (parts(called), parts(answer));
    [NIL, key, called, first, second, answer, third, fourth]
}

/// The form of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct OperationForm {
    /// The numbers of the forms of the call and of the completion.
    pub call: u32,
    pub completion: Option<u32>,
    /// Three bits for each source: the place of the first source that is equal to it.
    equal: u32,
    /// The text in a completion that is not `ok`, unless it repeats the call. It may be an error.
    pub reason: Value,
}

impl OperationForm {
    #[inline]
    pub fn of(
        call: u32,
        completion: Option<u32>,
        ok: bool,
        sources: &Sources,
        values: &Values,
    ) -> Self {
        let first = |it: &Value| sources.iter().position(|other| other == it).unwrap_or(0) as u32;
        let equal = sources.iter().fold(0, |bits, it| bits << 3 | first(it));
        let [_, _, called, _, _, answer, _, last] = *sources;
        let is_text = |it: &Value| matches!(values.get(*it), Data::Text(_));
        let reason = (!ok && answer != called).then(|| [answer, last].into_iter().find(is_text));
        OperationForm { call, completion, equal, reason: reason.flatten().unwrap_or(NIL) }
    }
}
