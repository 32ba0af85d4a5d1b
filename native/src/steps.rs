//! The steps that led to each configuration. The witness is made from them.

use crate::problem::NONE;

/// One step: an operation takes effect.
#[derive(Clone, Copy)]
pub struct Step {
    /// The step before it, or `NONE`.
    pub earlier: u32,
    /// The step was taken just before the event at this position.
    pub position: u32,
    /// The operation. For an unanswered operation, the bitwise complement of its class.
    pub operation: i32,
    /// The state after the step.
    pub after: u32,
}

/// The steps of all configurations, as linked lists that share their beginnings. A list is
/// identified by the index of its last step. Earlier steps have smaller indices.
pub struct Steps {
    steps: Vec<Step>,
    limit: usize,
}

const MIN_LIMIT: usize = 1 << 16;
const INITIAL_CAPACITY: usize = 128;

impl Steps {
    pub fn new() -> Self {
        Steps { steps: Vec::with_capacity(INITIAL_CAPACITY), limit: MIN_LIMIT }
    }

    /// Appends a step to the list that ends with `earlier`. Returns the index of the new step.
    #[inline(always)]
    pub fn push(&mut self, earlier: u32, position: u32, operation: i32, after: u32) -> u32 {
        self.steps.push(Step { earlier, position, operation, after });
        self.steps.len() as u32 - 1
    }

    /// Whether `collect` is due: there are twice as many steps as after the last call.
    pub fn is_long(&self) -> bool {
        self.steps.len() > self.limit
    }

    /// Removes all steps that are in none of these lists. Updates the lists' indices.
    pub fn collect<'a>(&mut self, lists: impl Iterator<Item = &'a mut u32>) {
        let lists: Vec<&mut u32> = lists.filter(|last| **last != NONE).collect();
        // For each step 0 if it is not needed, else (at first 1, then) its new index plus one.
        let mut renamed = vec![0u32; self.steps.len()];
        for last in &lists {
            let mut step = **last;
            while step != NONE && renamed[step as usize] == 0 {
                renamed[step as usize] = 1;
                step = self.steps[step as usize].earlier;
            }
        }
        let mut count = 0;
        for place in 0..self.steps.len() {
            if renamed[place] != 0 {
                let mut step = self.steps[place];
                if step.earlier != NONE {
                    step.earlier = renamed[step.earlier as usize] - 1;
                }
                self.steps[count as usize] = step;
                count += 1;
                renamed[place] = count;
            }
        }
        self.steps.truncate(count as usize);
        self.limit = (2 * count as usize).max(MIN_LIMIT);
        for last in lists {
            *last = renamed[*last as usize] - 1;
        }
    }

    /// The steps of one list, the first step first.
    pub fn unroll(&self, last: u32) -> Vec<Step> {
        let step = |index: u32| self.steps.get(index as usize).copied();
        let mut steps: Vec<Step> =
            std::iter::successors(step(last), |it| step(it.earlier)).collect();
        steps.reverse();
        steps
    }
}
