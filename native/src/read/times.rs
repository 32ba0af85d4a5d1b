//! Gives each event the instant by which it is ordered, as `harness.histories.guesses.times` does.

use super::recording::Pairs;
use crate::history::table::NEVER;
use rustc_hash::FxHashMap;

/// `harness.histories.guesses.times._MOST_NS`.
const MOST_NS: f64 = (1u64 << 62) as f64;

/// How the times of the events follow each other in the file.
#[derive(Clone, Copy, PartialEq)]
pub enum Order {
    /// There are no times. The instants are the places of the events.
    Untimed,
    Rising,
    /// No time is lower than the one before it, but some are equal.
    Tied,
    /// Times go back, but not those of any process.
    Unsorted,
}

impl Order {
    pub fn name(self) -> &'static str {
        ["untimed", "rising", "tied", "unsorted"][self as usize]
    }
}

/// The time of an event.
fn time<'a>(start: &'a mut [i64], end: &'a mut [i64], event: u32) -> &'a mut i64 {
    &mut (if event & 1 == 0 { start } else { end })[(event >> 1) as usize]
}

/// Replaces the times in the file by instants. None if only some events have a time, if all have
/// the same, or if those of a process go back.
pub fn convert(pairs: &mut Pairs, scale: i64) -> Option<Order> {
    let Pairs { start, end, events, event_forms, forms, form, process, .. } = pairs;
    if event_forms.iter().all(|it| it.float_time.is_none()) {
        for (place, event) in events.iter().enumerate() {
            *time(start, end, *event) = place as i64;
        }
        return Some(Order::Untimed);
    }
    let (mut last, mut rises, mut ties, mut falls) = (None, false, false, false);
    for event in events.iter() {
        let of = forms[form[(event >> 1) as usize] as usize].0;
        let number = if event & 1 == 0 { of.call } else { of.completion? };
        let time = time(start, end, *event);
        *time = match event_forms[number as usize].float_time? {
            true => Some(f64::from_bits(*time as u64) * scale as f64)
                .filter(|it| it.abs() < MOST_NS)?
                .round_ties_even() as i64,
            false => time.checked_mul(scale).filter(|it| (*it as f64).abs() < MOST_NS)?,
        };
        if let Some(last) = last.replace(*time) {
            rises |= *time > last;
            ties |= *time == last;
            falls |= *time < last;
        }
    }
    if !falls {
        return rises.then_some(if ties { Order::Tied } else { Order::Rising });
    }
    let mut latest = FxHashMap::default();
    let mut goes_back = |event: &u32| {
        let now = *time(start, end, *event);
        latest.insert(process[(event >> 1) as usize], now).unwrap_or(NEVER) > now
    };
    (!events.iter().any(&mut goes_back)).then_some(Order::Unsorted)
}

/// Moves each event after the one before it in the file.
pub fn separate(start: &mut [i64], end: &mut [i64], events: &[u32]) {
    let mut last = NEVER;
    for event in events {
        let time = time(start, end, *event);
        *time = (last + 1).max(*time);
        last = *time;
    }
}
