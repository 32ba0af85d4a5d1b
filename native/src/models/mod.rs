//! Built-in models, which convert the operations of one object to a `Problem` without Python.
//!
//! The models in `harness.checker.models` define the meaning, and `harness.checker.search.problem`
//! the conversion. Tests compare both. A function returns None for anything unusual, such as a cas
//! without a pair. Python then converts the operations, or reports the error.

mod counters;
mod queues;
mod registers;
mod sequences;
mod sets;

use crate::history::objects::{ABSENT, known_value};
use crate::history::table::{Common, NEVER, Outcome, Table};
use crate::history::values::{Data, NIL, Value};
use crate::monitors::Monitor;
use crate::number_map::{FITS_IN_CACHE, NumberMap};
use crate::problem::{Kind, NONE, Problem, Transitions};
use pyo3::prelude::*;
use rustc_hash::FxHashMap;

/// The kinds of objects. Their names are those in `harness.checker.model.Builtin`.
#[derive(Clone, Copy, PartialEq)]
enum Object {
    Register,
    KeyValue,
    List,
    Set,
    Counter,
    Mutex,
    OwnedMutex,
    FifoQueue,
    UnorderedQueue,
}

/// What an operation does.
#[derive(Clone, Copy, PartialEq)]
enum Effect {
    /// It failed, and observed nothing.
    Nothing,
    /// A read without a result that counts.
    Idle,
    Read,
    Write,
    Delete,
    Cas,
    RefusedCas,
    Add,
    Acquire,
    Release,
    Dequeue,
    UnansweredDequeue,
}

/// A model, for the operations of one table.
pub struct Model {
    object: Object,
    /// The effect of each form. None if the model does not have its function.
    effects: Vec<Option<Effect>>,
    /// `ABSENT` if no operation has the initial value.
    initial: Value,
    /// The initial value as a number, if it is one.
    initial_number: Option<i64>,
    /// What a read of nil means.
    nil_is_a_value: bool,
    nil_number: i64,
}

/// The fields of `harness.checker.model.Builtin`.
#[derive(FromPyObject)]
pub struct Builtin<'py>(String, Bound<'py, PyAny>, Vec<String>, Vec<Option<String>>, bool, i64);

impl Model {
    pub fn new(builtin: Builtin, table: &Table) -> Option<Model> {
        let Builtin(name, initial, functions, mismatches, nil_is_a_value, nil_number) = builtin;
        let object = match name.as_str() {
            "register" => Object::Register,
            "kv" => Object::KeyValue,
            "list" => Object::List,
            "set" => Object::Set,
            "counter" => Object::Counter,
            "mutex" => Object::Mutex,
            "owned-mutex" => Object::OwnedMutex,
            "fifo-queue" => Object::FifoQueue,
            "unordered-queue" => Object::UnorderedQueue,
            _ => return None,
        };
        let is_mismatch = |error| {
            mismatches.iter().any(|it| match it {
                None => error == NIL,
                Some(word) => table.values.get(error) == Data::Text(word.as_bytes()),
            })
        };
        let effect = |it: &Common| {
            functions.contains(&it.f).then_some(())?;
            Some(match (it.f.as_str(), it.outcome) {
                ("cas", Outcome::Fail) if is_mismatch(it.error) => Effect::RefusedCas,
                (_, Outcome::Fail) => Effect::Nothing,
                ("read" | "get", Outcome::Info) => Effect::Idle,
                ("read" | "get", _) => Effect::Read,
                ("write" | "put", _) => Effect::Write,
                ("delete", _) => Effect::Delete,
                ("cas", _) => Effect::Cas,
                ("append" | "add" | "increment" | "inc" | "enqueue", _) => Effect::Add,
                ("acquire", _) => Effect::Acquire,
                ("release", _) => Effect::Release,
                ("dequeue", Outcome::Info) => Effect::UnansweredDequeue,
                ("dequeue", _) => Effect::Dequeue,
                _ => return None,
            })
        };
        Some(Model {
            object,
            effects: table.forms.iter().map(effect).collect(),
            initial: match initial.is(initial.py().Ellipsis()) {
                true => ABSENT,
                false => known_value(&initial, &table.values)?,
            },
            initial_number: initial.extract().ok(),
            nil_is_a_value,
            nil_number,
        })
    }

    /// Whether the model has the functions of all these rows.
    pub fn knows(&self, table: &Table, rows: &[u32]) -> bool {
        !self.effects.contains(&None)
            || rows.iter().all(|row| self.effects[table.form[*row as usize] as usize].is_some())
    }

    #[inline]
    fn effect(&self, table: &Table, row: u32) -> Effect {
        match self.effects[table.form[row as usize] as usize].unwrap_or(Effect::Nothing) {
            Effect::Read if !self.nil_is_a_value && table.result[row as usize] == NIL => {
                Effect::Idle
            }
            effect => effect,
        }
    }

    /// Whether the state of an object is one value, which is only read and replaced.
    pub fn is_register(&self, table: &Table, rows: &[u32]) -> bool {
        match self.object {
            Object::Register | Object::Mutex | Object::OwnedMutex => true,
            Object::KeyValue => rows.iter().all(|row| self.effect(table, *row) != Effect::Add),
            _ => false,
        }
    }

    pub fn is_counter(&self) -> bool {
        self.object == Object::Counter
    }

    /// Converts the operations of one object. The model must know their functions.
    pub fn pose(&self, table: &Table, rows: &[u32]) -> Option<Posed> {
        match self.object {
            Object::Set => sets::pose(self, table, rows),
            Object::Counter => counters::pose(self, table, rows),
            Object::FifoQueue | Object::UnorderedQueue => queues::pose(self, table, rows),
            _ if self.is_register(table, rows) => registers::pose(self, table, rows),
            _ => sequences::pose(self, table, rows),
        }
    }
}

/// A problem with what belongs to it.
pub struct Posed {
    pub problem: Problem,
    /// The row of each operation of the problem.
    pub rows: Vec<u32>,
    /// Operations that returned, but are legal at any place. A legal order must contain them.
    pub idle: Vec<u32>,
    pub transitions: Transitions,
    /// If there is a monitor, it decides the problem, and no search does.
    pub monitor: Option<Monitor>,
}

/// For a problem that has a monitor, or whose kinds determine all transitions.
fn no_transitions() -> Transitions {
    Box::new(|_, _, _| unreachable!("the problem needs no transitions"))
}

/// The kind of an action, and its states `at` and `to`. If only the transitions define the
/// action, `at` is its operand, such as the value that it adds.
type Shape = (Kind, u32, u32);

/// Collects the operations of a problem, and groups them into classes.
struct Builder<'a> {
    table: &'a Table,
    rows: Vec<u32>,
    idle: Vec<u32>,
    classes: Vec<u32>,
    shapes: Vec<Shape>,
    known: FxHashMap<Shape, u32>,
    /// For each kind, the classes of the shapes with one operand. Empty for a short history.
    by_operand: Vec<NumberMap<u32>>,
}

impl<'a> Builder<'a> {
    fn new(table: &'a Table, most: usize) -> Self {
        let (rows, classes) = (Vec::with_capacity(most), Vec::with_capacity(most));
        let shapes = Vec::with_capacity(most.min(48));
        let known = FxHashMap::with_capacity_and_hasher(most.min(48), Default::default());
        let kinds = if most > FITS_IN_CACHE { Kind::Other as usize + 1 } else { 0 };
        let by_operand = (0..kinds).map(|_| NumberMap::new(most, NONE)).collect();
        Builder { table, rows, idle: Vec::new(), classes, shapes, known, by_operand }
    }

    /// Adds an operation, unless it does not restrict the order.
    #[inline]
    fn add(&mut self, row: u32, shape: Shape) {
        let returned = self.table.end[row as usize] != NEVER;
        if shape.0 == Kind::Idle && returned {
            self.idle.push(row);
        } else if returned || !shape.0.observes() {
            let class = match self.by_operand.get_mut(shape.0 as usize) {
                // Only a compare-and-set has two operands that are not `NONE`.
                Some(classes) if shape.0 != Kind::Cas => classes.get_mut(shape.1.min(shape.2)),
                _ => self.known.entry(shape).or_insert(NONE),
            };
            if *class == NONE {
                *class = self.shapes.len() as u32;
                self.shapes.push(shape);
            }
            self.rows.push(row);
            self.classes.push(*class);
        }
    }

    /// `unseen` is the state that stands for all states that no operation observes, or `NONE`.
    fn finish(self, initial: u32, unseen: u32, commutes: bool, transitions: Transitions) -> Posed {
        let Builder { table, rows, idle, classes, shapes, known, by_operand } = self;
        drop((known, by_operand));
        let kinds: Vec<Kind> = shapes.iter().map(|it| it.0).collect();
        let at = |it: &Shape| if matches!(it.0, Kind::Update | Kind::Other) { NONE } else { it.1 };
        let problem = Problem {
            classes,
            returned: rows.iter().map(|row| table.end[*row as usize] != NEVER).collect(),
            events: events(table, &rows),
            at: shapes.iter().map(at).collect(),
            to: shapes.iter().map(|it| it.2).collect(),
            mute: if kinds.contains(&Kind::ReadOther) { NONE } else { unseen },
            kinds,
            initial,
            commutes,
        };
        Posed { problem, rows, idle, transitions, monitor: None }
    }

    /// The operand of each class.
    fn operands(&self) -> Vec<u32> {
        self.shapes.iter().map(|it| it.1).collect()
    }
}

/// The calls and returns of rows that are in order of call. At equal times calls come first.
fn events(table: &Table, rows: &[u32]) -> Vec<u32> {
    use std::cmp::Reverse;
    let mut events = Vec::with_capacity(2 * rows.len());
    let mut open = std::collections::BinaryHeap::with_capacity(16);
    for (place, row) in rows.iter().enumerate() {
        let (start, end) = (table.start[*row as usize], table.end[*row as usize]);
        while let Some(&Reverse((_, event))) = open.peek().filter(|Reverse((at, _))| *at < start) {
            events.push(event);
            open.pop();
        }
        events.push(2 * place as u32);
        if end != NEVER {
            open.push(Reverse((end, 2 * place as u32 + 1)));
        }
    }
    events.extend(std::iter::from_fn(|| open.pop()).map(|Reverse((_, event))| event));
    events
}
