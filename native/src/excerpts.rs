//! Makes a small problem from some events of a long history of a register.
//!
//! The small problem has its own numbers for operations, classes and states. So the time of a
//! search in it does not depend on the length of the whole history. The transition table does not
//! know these numbers, so `Problem::is_register` must hold.

use crate::problem::{Kind, NONE, Problem};

/// The state that stands for all values that no operation of an excerpt refers to in `at`. Those
/// operations cannot tell such values apart.
const UNSEEN: u32 = 0;

pub struct Excerpt {
    pub problem: Problem,
    /// Operation → its number in the whole history.
    pub originals: Vec<u32>,
}

impl Excerpt {
    /// The operation of the whole history to which an event of the excerpt belongs.
    pub fn original_at(&self, position: u32) -> usize {
        self.originals[(self.problem.events[position as usize] >> 1) as usize] as usize
    }
}

/// Gives consecutive numbers to a few out of many items.
struct Numbers {
    /// Item → its number, or `NONE`.
    of: Vec<u32>,
    items: Vec<u32>,
}

impl Numbers {
    fn new(count: usize) -> Self {
        Numbers { of: vec![NONE; count], items: Vec::new() }
    }

    /// The number of an item. It gets the next one if it has none yet.
    fn add(&mut self, item: u32) -> u32 {
        if self.of[item as usize] == NONE {
            self.of[item as usize] = self.items.len() as u32;
            self.items.push(item);
        }
        self.of[item as usize]
    }

    fn get(&self, item: u32) -> Option<u32> {
        self.of.get(item as usize).copied().filter(|number| *number != NONE)
    }

    fn clear(&mut self) {
        for item in self.items.drain(..) {
            self.of[item as usize] = NONE;
        }
    }
}

/// Makes the excerpts of one history.
pub struct Excerpts<'a> {
    pub whole: &'a Problem,
    /// The result of `Problem::ends`.
    pub ends: Vec<u32>,
    /// The positions of the calls of all unanswered operations.
    pub unanswered: Vec<u32>,
    /// The largest distance between a call and its return.
    pub longest: u32,
    /// Operation → whether it returns in the current excerpt.
    returns: Vec<bool>,
    operations: Numbers,
    classes: Numbers,
    states: Numbers,
}

impl<'a> Excerpts<'a> {
    pub fn of(whole: &'a Problem) -> Self {
        let (ends, _) = whole.ends();
        let (mut unanswered, mut longest) = (Vec::new(), 0);
        for (position, event) in (0..).zip(&whole.events) {
            match ends[(event >> 1) as usize] {
                NONE => unanswered.push(position),
                end => longest = longest.max(end - position),
            }
        }
        let (operations, classes) = (Numbers::new(ends.len()), Numbers::new(whole.kinds.len()));
        let (states, returns) = (Numbers::new(whole.states()), vec![false; ends.len()]);
        Excerpts { whole, ends, unanswered, longest, returns, operations, classes, states }
    }

    /// The problem with these events and this initial state. An operation whose return is not among
    /// the events becomes unanswered.
    pub fn make(&mut self, events: &[u32], initial: u32) -> Excerpt {
        let whole = self.whole;
        let class = |event: &u32| whole.classes[(event >> 1) as usize];
        let reachable = &mut self.states;
        reachable.add(initial);
        for event in events {
            self.returns[(event >> 1) as usize] = event & 1 != 0;
            match whole.to[class(event) as usize] {
                NONE => {}
                to => _ = reachable.add(to),
            }
        }
        let mut problem = Problem {
            classes: Vec::with_capacity(events.len()),
            returned: Vec::with_capacity(events.len()),
            events: Vec::with_capacity(events.len()),
            initial,
            mute: UNSEEN,
            ..Problem::default()
        };
        for event in events {
            let (operation, cls) = (event >> 1, class(event));
            if event & 1 == 0 {
                let returned = self.returns[operation as usize];
                // An unanswered operation matters only if it can change the state.
                let matters = returned
                    || match whole.kinds[cls as usize] {
                        Kind::Cas => reachable.get(whole.at[cls as usize]).is_some(),
                        kind => kind == Kind::Write,
                    };
                if !matters {
                    continue;
                }
                problem.classes.push(self.classes.add(cls));
                problem.returned.push(returned);
            }
            problem.events.push(self.operations.add(operation) << 1 | event & 1);
        }
        self.states.clear();
        self.describe_classes(&mut problem);
        let originals = self.operations.items.clone();
        self.operations.clear();
        Excerpt { problem, originals }
    }

    /// Fills in the kinds and states of the classes in `self.classes`, with new numbers for states.
    fn describe_classes(&mut self, problem: &mut Problem) {
        let whole = self.whole;
        let classes = || self.classes.items.iter().map(|cls| *cls as usize);
        problem.kinds = classes().map(|cls| whole.kinds[cls]).collect();
        let at = |at| if at == NONE { NONE } else { self.states.add(at) + 1 };
        problem.at = classes().map(|cls| whole.at[cls]).map(at).collect();
        let state = |state| self.states.get(state).map_or(UNSEEN, |number| number + 1);
        let to = |to| if to == NONE { NONE } else { state(to) };
        problem.to = classes().map(|cls| whole.to[cls]).map(to).collect();
        problem.initial = state(problem.initial);
        if problem.kinds.contains(&Kind::ReadOther) {
            problem.mute = NONE;
        }
        // All writes of `UNSEEN` get one class, so that the search counts them together.
        let mut first = None;
        for cls in &mut problem.classes {
            if problem.to[*cls as usize] == UNSEEN && problem.kinds[*cls as usize] == Kind::Write {
                *cls = *first.get_or_insert(*cls);
            }
        }
        self.states.clear();
        self.classes.clear();
    }
}
