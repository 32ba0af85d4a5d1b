//! Converts values and operations from and to Python objects.

use super::steps::{Action, Step};
use super::table::{Common, NEVER, Outcome, Table};
use super::values::{Data, NIL, Value, Values, compared};
use crate::number_map::NumberMap;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyFloat, PyInt, PyString, PyTuple};
use pyo3::{IntoPyObjectExt, intern};
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// `harness.core.operations.FIRST_FINAL`.
pub const FIRST_FINAL: i64 = 1_000_000;

/// Lists that are nested deeper are left to Python.
pub const MAX_DEPTH: usize = 32;

/// The number of a Python value. `number` numbers the value and each of its parts. `depth` is the
/// number of lists around it.
///
/// None if the core has no such values, or if `number` returns None.
pub fn value_of(
    object: &Bound<'_, PyAny>,
    number: &mut impl FnMut(Data) -> Option<Value>,
    depth: usize,
) -> Option<Value> {
    if object.is_none() {
        Some(NIL)
    } else if object.is_exact_instance_of::<PyInt>() {
        number(Data::Int(object.extract().ok()?))
    } else if let Ok(text) = object.cast_exact::<PyString>() {
        number(Data::Text(text.to_str().ok()?.as_bytes()))
    } else if let Ok(items) = object.cast_exact::<PyTuple>() {
        let inner = |it| value_of(&it, number, depth + 1);
        let items = (depth < MAX_DEPTH).then(|| items.iter().map(inner).collect::<Option<_>>());
        let items: Vec<Value> = items??;
        number(Data::List(&items))
    } else if let Ok(truth) = object.cast_exact::<PyBool>() {
        number(Data::Bool(truth.is_true()))
    } else {
        let float = object.cast_exact::<PyFloat>().ok()?.value();
        (float.is_finite() && float.fract() != 0.0).then(|| number(Data::Float(float)))?
    }
}

/// Stands for a value that no operation of the history has.
pub const ABSENT: Value = u32::MAX;

/// The number by which a Python value is compared with the values of a history: `ABSENT` if it is
/// none of them. None if the core cannot compare it.
pub fn known_value(object: &Bound<'_, PyAny>, values: &Values) -> Option<Value> {
    let mut number = |data: Data| match data {
        Data::List(items) if items.iter().any(|it| compared(*it) != *it) => None,
        _ => Some(values.find(data).unwrap_or(ABSENT)),
    };
    value_of(object, &mut number, 0).map(compared)
}

/// The object of a list with this number of items is kept, because samples need it many times.
const LONG: usize = 1_000;

/// A value as a Python object.
pub fn object_of<'py>(
    py: Python<'py>,
    values: &Values,
    value: Value,
) -> PyResult<Bound<'py, PyAny>> {
    match values.get(value) {
        Data::Nil => Ok(py.None().into_bound(py)),
        Data::Bool(truth) => truth.into_bound_py_any(py),
        Data::Int(number) => number.into_bound_py_any(py),
        Data::Float(number) => number.into_bound_py_any(py),
        Data::Text(text) | Data::Unusual(text) => {
            String::from_utf8_lossy(text).into_bound_py_any(py)
        }
        Data::List(items) => {
            let kept = || values.objects.lock().ok().filter(|_| items.len() >= LONG);
            if let Some(known) = kept().and_then(|it| Some(it.get(&value)?.bind(py).clone())) {
                return Ok(known);
            }
            let objects: PyResult<Vec<_>> =
                items.iter().map(|it| object_of(py, values, *it)).collect();
            let list = PyTuple::new(py, objects?)?.into_any();
            if let Some(mut kept) = kept() {
                kept.insert(value, list.clone().unbind());
            }
            Ok(list)
        }
        Data::Transaction(steps, answered) => {
            let step = |it: &Step| step_object(py, values, if answered { *it } else { it.asked() });
            PyTuple::new(py, steps.iter().map(step).collect::<PyResult<Vec<_>>>()?)
                .map(Bound::into_any)
        }
    }
}

fn step_object<'py>(py: Python<'py>, values: &Values, step: Step) -> PyResult<Bound<'py, PyAny>> {
    let object = |value: &Value| object_of(py, values, *value);
    let (name, last) = match &step.action {
        Action::Append(element) => (intern!(py, "append"), object(element)?),
        Action::Write(value) => (intern!(py, "w"), object(value)?),
        Action::Read(value) => (intern!(py, "r"), object(value)?),
        Action::ReadList(prefix) => {
            let elements: PyResult<Vec<_>> = values.lists.get(*prefix).iter().map(object).collect();
            (intern!(py, "r"), PyTuple::new(py, elements?)?.into_any())
        }
    };
    (name, object(&step.key)?, last).into_bound_py_any(py)
}

/// The fields of a `harness.core.operations.Operation`.
pub struct Operation<'py> {
    pub index: i64,
    pub process: Value,
    pub f: Bound<'py, PyString>,
    pub key: Value,
    pub value: Value,
    pub outcome: Outcome,
    pub start: i64,
    pub end: i64,
    pub result: Value,
    pub error: Value,
    pub node: Value,
    pub position: i64,
}

impl<'py> Operation<'py> {
    /// None if the core cannot represent the operation exactly.
    pub fn of(object: &Bound<'py, PyAny>, values: &mut Values) -> Option<Self> {
        let py = object.py();
        let call = object.getattr(intern!(py, "call")).ok()?;
        let mut value = |of: &Bound<'_, PyAny>, name| {
            let value = value_of(&of.getattr(name).ok()?, &mut |data| values.add(data), 0)?;
            (!values.is_unusual(value)).then_some(value)
        };
        let number = |name| match object.getattr(name).ok()?.extract::<Option<i64>>().ok()? {
            Some(NEVER) => None,
            number => Some(number.unwrap_or(NEVER)),
        };
        let outcome = object.getattr(intern!(py, "outcome")).ok()?;
        let outcome = outcome.getattr(intern!(py, "_value_")).ok()?;
        Some(Operation {
            index: number(intern!(py, "index"))?,
            process: value(object, intern!(py, "process"))?,
            f: call.getattr(intern!(py, "f")).ok()?.cast_into().ok()?,
            key: value(&call, intern!(py, "key"))?,
            value: value(&call, intern!(py, "value"))?,
            outcome: match outcome.cast::<PyString>().ok()?.to_str().ok()? {
                "ok" => Outcome::Ok,
                "fail" => Outcome::Fail,
                _ => Outcome::Info,
            },
            start: number(intern!(py, "start"))?,
            end: number(intern!(py, "end"))?,
            result: value(object, intern!(py, "result"))?,
            error: value(object, intern!(py, "error"))?,
            node: value(object, intern!(py, "node"))?,
            position: number(intern!(py, "position"))?,
        })
    }

    pub fn common(&self) -> Option<Common> {
        let f = self.f.to_str().ok()?.to_owned();
        Some(Common { f, outcome: self.outcome, error: self.error, node: self.node })
    }
}

/// The table of Python operations. None if the core cannot represent one of them, if they are not
/// in order of call, or if the end of one does not fit its start and its outcome.
pub fn table_of(objects: &[Bound<'_, PyAny>]) -> Option<Table> {
    let mut values = Values::new();
    let mut forms = Vec::new();
    let mut known = FxHashMap::default();
    let count = u32::try_from(objects.len()).ok()? as usize;
    let [mut form, mut process, mut key, mut value, mut result] =
        std::array::from_fn(|_| Vec::<u32>::with_capacity(count));
    let [mut index, mut start, mut end, mut position] =
        std::array::from_fn(|_| Vec::<i64>::with_capacity(count));
    for object in objects {
        let it = Operation::of(object, &mut values)?;
        let ends = if it.outcome == Outcome::Info { it.end == NEVER } else { it.start <= it.end };
        if !ends || it.start == NEVER || start.last().is_some_and(|last| *last > it.start) {
            return None;
        }
        let f = values.add(Data::Text(it.f.to_str().ok()?.as_bytes()))?;
        let is_final = matches!(values.get(it.process), Data::Int(FIRST_FINAL..));
        let nested = [it.key, it.value, it.result].map(|it| values.form(it));
        let flags = (is_final, it.position == NEVER);
        let number =
            *known.entry((f, it.outcome, it.error, it.node, nested, flags)).or_insert(forms.len());
        if number == forms.len() {
            forms.push(it.common()?);
        }
        form.push(number as u32);
        index.push(it.index);
        process.push(it.process);
        key.push(it.key);
        value.push(it.value);
        result.push(it.result);
        start.push(it.start);
        end.push(it.end);
        position.push(it.position);
    }
    let [form, process, key, value, result] = [form, process, key, value, result].map(Arc::new);
    let [index, start, end, position] = [index, start, end, position].map(Arc::new);
    let values = Arc::new(values);
    Some(Table { values, forms, form, index, process, key, value, result, start, end, position })
}

/// Like `object_of`, but equal values share one object, also within lists. This saves memory, and
/// Python compares an object with itself without reading it.
struct Shared<'a, 'py> {
    py: Python<'py>,
    values: &'a Values,
    /// The place of each value in `objects`.
    places: NumberMap<u32>,
    objects: Vec<Bound<'py, PyAny>>,
}

impl<'py> Shared<'_, 'py> {
    #[inline]
    fn object(&mut self, value: Value) -> PyResult<Bound<'py, PyAny>> {
        self.place(value).map(|it| self.objects[it].clone())
    }

    #[inline]
    fn place(&mut self, value: Value) -> PyResult<usize> {
        match self.places.get(value) {
            ABSENT => self.make(value),
            place => Ok(place as usize),
        }
    }

    fn make(&mut self, value: Value) -> PyResult<usize> {
        let object = match self.values.get(value) {
            Data::List(items) if items.len() < LONG => {
                items.iter().try_for_each(|it| self.place(*it).map(drop))?;
                let parts = items.iter().map(|it| &self.objects[self.places.get(*it) as usize]);
                PyTuple::new(self.py, parts)?.into_any()
            }
            _ => object_of(self.py, self.values, value)?,
        };
        *self.places.get_mut(value) = self.objects.len() as u32;
        self.objects.push(object);
        Ok(self.objects.len() - 1)
    }
}

/// Makes the Python objects of some rows. `types` are `Operation`, `Call`, and the three outcomes.
pub fn operations<'py>(
    table: &Table,
    rows: &[u32],
    types: &[Bound<'py, PyAny>; 5],
) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let [operation, call, outcomes @ ..] = types;
    let py = operation.py();
    let places = NumberMap::new(rows.len(), ABSENT);
    let mut shared = Shared { py, values: &table.values, places, objects: Vec::new() };
    let mut object = |value: Value| shared.object(value);
    let mut names: FxHashMap<u32, Bound<'py, PyString>> = FxHashMap::default();
    let known = |number: &i64| (*number != NEVER).then_some(*number);
    // Python puts objects of one size side by side. Made column by column, those that a loop of a
    // checker reads are close to each other.
    for column in [&table.result, &table.value] {
        rows.iter().try_for_each(|row| object(column[*row as usize]).map(drop))?;
    }
    let times = |column: &[i64]| -> PyResult<Vec<_>> {
        rows.iter().map(|row| known(&column[*row as usize]).into_bound_py_any(py)).collect()
    };
    let times = times(&table.start)?.into_iter().zip(times(&table.end)?);
    let one = |(row, (start, end)): (&u32, _)| {
        let (common, at) = (table.common(*row), *row as usize);
        let f = names.entry(table.form[at]).or_insert_with(|| PyString::intern(py, &common.f));
        operation.call1((
            table.index[at],
            object(table.process[at])?,
            call.call1((&*f, object(table.key[at])?, object(table.value[at])?))?,
            &outcomes[common.outcome as usize],
            start,
            end,
            object(table.result[at])?,
            object(common.error)?,
            object(common.node)?,
            table.position.get(at).and_then(known),
        ))
    };
    rows.iter().zip(times).map(one).collect()
}
