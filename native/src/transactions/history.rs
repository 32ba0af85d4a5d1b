//! The transactions of a history (`harness.checker.transactions.steps`).
//!
//! Transactions are identified by their places in the history, and keys are numbered from 0.

use crate::groups::Groups;
use crate::history::objects::FIRST_FINAL;
use crate::history::rows::Rows;
use crate::history::steps::{Action, Step};
use crate::history::table::Outcome;
use crate::history::values::{Data, NIL, Value, Values};
use rustc_hash::{FxHashMap, FxHashSet};
use std::ops::Range;
use std::sync::Arc;

/// A bit for each kind of step.
const APPENDS: u8 = 1;
const WRITES: u8 = 2;
const READS_LISTS: u8 = 4;
const READS_REGISTERS: u8 = 8;

#[derive(Clone)]
pub struct Transaction {
    pub start: i64,
    pub end: i64,
    pub process: Value,
    pub outcome: Outcome,
    pub is_final: bool,
    /// The places of its steps.
    pub steps: Range<u32>,
}

/// A write, or a read with an answer.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    pub transaction: u32,
    pub step: u32,
}

#[derive(Clone)]
pub struct History {
    pub transactions: Vec<Transaction>,
    values: Arc<Values>,
    /// The number of the key of each step.
    keys: Vec<u32>,
    /// The key for each number.
    pub names: Vec<Value>,
    /// The number of writes of each key.
    pub writes: Vec<u32>,
    /// Whether the keys are lists or registers.
    pub has_lists: bool,
}

impl History {
    /// None if an operation is not a plain transaction, or if the steps do not fit one model.
    pub fn of(rows: &Rows) -> Option<History> {
        let (table, values) = (&*rows.table, &*rows.table.values);
        let is_transaction: Vec<bool> = table.forms.iter().map(|it| it.f == "txn").collect();
        let mut transactions = Vec::with_capacity(rows.rows.len());
        for row in rows.rows.iter() {
            let (outcome, row) = (table.common(*row).outcome, *row as usize);
            let called = values.steps_of(table.value[row])?;
            let answered = outcome == Outcome::Ok && table.result[row] != NIL;
            let fits = match answered {
                true => values.steps_of(table.result[row])? == called,
                false => outcome != Outcome::Ok || called.is_empty(),
            };
            let Data::Int(process) = values.get(table.process[row]) else { return None };
            (fits && is_transaction[table.form[row] as usize] && table.key[row] == NIL)
                .then_some(())?;
            transactions.push(Transaction {
                start: table.start[row],
                end: table.end[row],
                process: table.process[row],
                outcome,
                is_final: process >= FIRST_FINAL,
                steps: called,
            });
        }
        History::new(transactions, table.values.clone())
    }

    fn new(transactions: Vec<Transaction>, values: Arc<Values>) -> Option<History> {
        let (mut keys, mut names, mut writes) =
            (vec![0; values.steps.len()], Vec::new(), Vec::new());
        let (mut numbers, mut kinds) = (FxHashMap::default(), 0);
        for place in transactions.iter().flat_map(|it| it.steps.clone()) {
            let Step { key, action } = values.steps[place as usize];
            let number = *numbers.entry(key).or_insert_with(|| {
                names.push(key);
                writes.push(0);
                names.len() - 1
            });
            let kind = match action {
                Action::Append(_) => APPENDS,
                Action::Write(_) => WRITES,
                Action::ReadList(_) => READS_LISTS,
                Action::Read(value) => READS_REGISTERS * u8::from(value != NIL),
            };
            keys[place as usize] = number as u32;
            writes[number] += u32::from(kind & (APPENDS | WRITES) != 0);
            kinds |= kind;
        }
        let has_lists = kinds & !READS_LISTS == APPENDS;
        let fits = has_lists || kinds & !READS_REGISTERS == WRITES;
        fits.then_some(History { transactions, values, keys, names, writes, has_lists })
    }

    #[inline(always)]
    pub fn action(&self, step: u32) -> Action {
        self.values.steps[step as usize].action
    }

    #[inline(always)]
    pub fn key(&self, step: u32) -> u32 {
        self.keys[step as usize]
    }

    #[inline(always)]
    pub fn outcome(&self, transaction: u32) -> Outcome {
        self.transactions[transaction as usize].outcome
    }

    /// The element or the value that a step writes. None for a read.
    #[inline(always)]
    pub fn written(&self, step: u32) -> Option<Value> {
        match self.action(step) {
            Action::Append(value) | Action::Write(value) => Some(value),
            _ => None,
        }
    }

    /// The list that a step has read.
    #[inline(always)]
    pub fn list(&self, step: u32) -> &[Value] {
        match self.action(step) {
            Action::ReadList(prefix) => self.values.lists.get(prefix),
            _ => &[],
        }
    }

    /// All accesses, in the order of the history.
    pub fn accesses(&self) -> impl Iterator<Item = Access> + Clone + '_ {
        self.transactions.iter().zip(0..).flat_map(move |(it, transaction)| {
            let counts =
                move |step: &u32| it.outcome == Outcome::Ok || self.written(*step).is_some();
            it.steps.clone().filter(counts).map(move |step| Access { transaction, step })
        })
    }

    /// The number of steps, including those that belong to no transaction.
    pub fn steps(&self) -> usize {
        self.keys.len()
    }

    pub fn by_key(&self) -> Groups<Access> {
        Groups::new(self.names.len(), self.accesses().map(|it| (self.key(it.step), it)))
    }

    /// `harness.checker.transactions.projection.only_acknowledged`.
    pub fn only_acknowledged(&self) -> History {
        let acknowledged = self.accesses().filter(|it| self.outcome(it.transaction) == Outcome::Ok);
        let kept: FxHashSet<(u32, Value)> = acknowledged
            .filter_map(|it| Some((self.key(it.step), self.written(it.step)?)))
            .collect();
        let (mut values, mut elements) = (Values::new(), Vec::new());
        values.steps = self.values.steps.clone();
        for Access { step, .. } in self.accesses().filter(|it| self.written(it.step).is_none()) {
            elements.clear();
            elements
                .extend(self.list(step).iter().filter(|it| kept.contains(&(self.key(step), **it))));
            let read = &mut values.steps[step as usize];
            read.action = Action::ReadList(values.lists.store(read.key, &elements));
        }
        History { values: Arc::new(values), ..self.clone() }
    }
}

/// Whether a list begins with another one. Most reads of a key share their memory.
#[inline]
pub fn begins_with(list: &[Value], beginning: &[Value]) -> bool {
    (list.as_ptr() == beginning.as_ptr() && list.len() >= beginning.len())
        || list.starts_with(beginning)
}
