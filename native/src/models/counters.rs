//! Counters.

use super::{Builder, Effect, Model, Posed};
use crate::history::table::Table;
use crate::history::values::Data;
use crate::problem::{Kind, NONE};
use rustc_hash::FxHashMap;

/// The state for all sums from which the counter cannot reach a number that was read.
const UNSEEN: u32 = 0;

/// Numbers the sums. They have 128 bits, so that no addition overflows.
struct Sums {
    sums: Vec<i128>,
    /// The number of each small sum, or `NONE`. This is faster than the hash table for the others.
    small: Vec<u32>,
    others: FxHashMap<i128, u32>,
}

impl Sums {
    fn new(sums: Vec<i128>, small: usize) -> Self {
        Sums { sums, small: vec![NONE; small], others: FxHashMap::default() }
    }

    fn number(&mut self, sum: i128) -> u32 {
        let small = usize::try_from(sum).ok().and_then(|it| self.small.get_mut(it));
        let number = small.unwrap_or_else(|| self.others.entry(sum).or_insert(NONE));
        if *number == NONE {
            *number = self.sums.len() as u32;
            self.sums.push(sum);
        }
        *number
    }
}

pub fn pose(model: &Model, table: &Table, rows: &[u32]) -> Option<Posed> {
    let number = |value, default| match table.values.get(value) {
        Data::Nil => Some(i128::from(default)),
        Data::Int(number) => Some(i128::from(number)),
        _ => None,
    };
    let mut states = Sums::new(vec![0], 2 * rows.len());
    let mut deltas = Sums::new(Vec::new(), 16);
    let mut builder = Builder::new(table, rows.len());
    for row in rows {
        let shape = match model.effect(table, *row) {
            Effect::Nothing | Effect::Idle => continue,
            Effect::Read => {
                let sum = number(table.result[*row as usize], model.nil_number)?;
                (Kind::Read, states.number(sum), NONE)
            }
            Effect::Add => {
                (Kind::Update, deltas.number(number(table.value[*row as usize], 1)?), NONE)
            }
            _ => return None,
        };
        builder.add(*row, shape);
    }
    let read = || states.sums[1..].iter().copied();
    let rises = deltas.sums.iter().all(|it| *it >= 0);
    let falls = deltas.sums.iter().all(|it| *it <= 0);
    let highest = if rises { read().max().unwrap_or(i128::MIN) } else { i128::MAX };
    let lowest = if falls { read().min().unwrap_or(i128::MAX) } else { i128::MIN };
    let state = move |states: &mut Sums, sum| match (lowest..=highest).contains(&sum) {
        true => states.number(sum),
        false => UNSEEN,
    };
    let initial = state(&mut states, model.initial_number?.into());
    let added = builder.operands();
    let transitions = Box::new(move |before: u32, class: u32, after: &mut Vec<u32>| {
        let sum = states.sums[before as usize] + deltas.sums[added[class as usize] as usize];
        after.push(if before == UNSEEN { UNSEEN } else { state(&mut states, sum) });
        Ok(())
    });
    Some(builder.finish(initial, UNSEEN, true, transitions))
}
