//! The monitor for a queue in which every element is enqueued once.
//!
//! `harness/checker/search/monitors/queues.py` explains gaps, deadlines, and the numbers A and B.
//! This version scans the events instead of sorting. The number of an element is that of its
//! enqueue.

use super::{Hint, Monitor, NEVER, Point, Prefix};
use crate::history::values::{NIL, Value};
use crate::number_map::NumberMap;
use crate::problem::{Kind, NONE, Problem};

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Enqueue,
    /// A dequeue that returned this element. `NONE` if its value was never enqueued.
    Dequeue(u32),
    /// A dequeue that found the queue empty.
    Empty,
    Unanswered,
}

/// None if the history does not meet the precondition. `values` has the value that each class
/// enqueues or dequeues, which is nil for unanswered dequeues.
pub fn monitor(problem: &Problem, values: &[Value], in_order: bool) -> Option<Monitor> {
    let actions =
        || problem.classes.iter().map(|cls| (problem.kinds[*cls as usize], values[*cls as usize]));
    let mut enqueues = NumberMap::new(values.len(), NONE);
    for (operation, (kind, value)) in (0..).zip(actions()) {
        if kind == Kind::Update && std::mem::replace(enqueues.get_mut(value), operation) != NONE {
            return None;
        }
    }
    let role = |action| match action {
        (Kind::Update, _) => Role::Enqueue,
        (Kind::Read, _) => Role::Empty,
        (_, NIL) => Role::Unanswered,
        (_, value) => Role::Dequeue(enqueues.get(value)),
    };
    let roles: Vec<Role> = actions().map(role).collect();
    let (empty, unanswered) = (roles.contains(&Role::Empty), roles.contains(&Role::Unanswered));
    if empty && unanswered {
        return None;
    }
    Some(Box::new(move |prefix| {
        let mut queue = Queue::new(prefix, &roles)?;
        let gaps = if empty { queue.gaps()? } else { Vec::new() };
        if in_order && unanswered {
            queue.assign_unanswered();
        }
        let elements = if in_order { queue.sorted(&gaps)? } else { queue.elements().collect() };
        Ok(queue.schedule(&elements, gaps, in_order))
    }))
}

struct Queue<'a> {
    prefix: &'a Prefix<'a>,
    roles: &'a [Role],
    /// Element → its dequeue, or `NONE`.
    dequeues: Vec<u32>,
}

impl<'a> Queue<'a> {
    /// Fails if an element was dequeued twice, or without having been enqueued before.
    fn new(prefix: &'a Prefix, roles: &'a [Role]) -> Result<Self, Hint> {
        let mut dequeues = vec![NONE; prefix.calls.len()];
        for operation in prefix.operations() {
            let Role::Dequeue(element) = roles[operation as usize] else { continue };
            if prefix.end(operation) < prefix.call(element) {
                return Err(prefix.end(operation));
            }
            // A dequeue that has not returned yet may never take effect.
            match dequeues.get_mut(element as usize) {
                Some(other) if prefix.returned(*other) && prefix.returned(operation) => {
                    return Err(prefix.end(*other).max(prefix.end(operation)));
                }
                Some(other) if *other == NONE || prefix.returned(operation) => *other = operation,
                _ => {}
            }
        }
        Ok(Queue { prefix, roles, dequeues })
    }

    fn dequeue(&self, element: u32) -> u32 {
        self.dequeues[element as usize]
    }

    /// The elements that were certainly enqueued.
    fn elements(&self) -> impl Iterator<Item = u32> + '_ {
        self.prefix.operations().filter(|it| {
            self.roles[*it as usize] == Role::Enqueue
                && (self.prefix.returned(*it) || self.prefix.returned(self.dequeue(*it)))
        })
    }

    /// The earliest gap for each dequeue that found the queue empty, sorted. Fails if one has none.
    fn gaps(&self) -> Result<Vec<Point>, Hint> {
        let prefix = self.prefix;
        let (mut gaps, mut waiting) = (Vec::new(), Vec::new());
        // The number of elements that are certainly in the queue.
        let mut inside = 0;
        for (time, operation, is_return) in prefix.events() {
            match (self.roles[operation as usize], is_return) {
                (Role::Enqueue, true) if time < prefix.call(self.dequeue(operation)) => inside += 1,
                (Role::Dequeue(it), false) if prefix.end(it) < time => {
                    inside -= u32::from(self.dequeue(it) == operation)
                }
                (Role::Empty, false) if prefix.returned(operation) => waiting.push(operation),
                (Role::Empty, true) if waiting.first().is_some_and(|it| *it <= operation) => {
                    return Err(time);
                }
                _ => {}
            }
            if inside == 0 {
                gaps.extend(waiting.drain(..).map(|it| (time + 1, 0, it)));
            }
        }
        Ok(gaps)
    }

    /// Assigns unanswered dequeues to the elements that no other dequeue removes by their deadline.
    fn assign_unanswered(&mut self) {
        let prefix = self.prefix;
        // Operation → the first return of a dequeue, among the elements from this operation on.
        let mut soonest = vec![NEVER; self.dequeues.len() + 1];
        for (element, dequeue) in self.dequeues.iter().enumerate().rev() {
            soonest[element] = soonest[element + 1].min(prefix.end(*dequeue));
        }
        let mut free =
            prefix.operations().filter(|it| self.roles[*it as usize] == Role::Unanswered);
        let mut called = 0;
        // The later an enqueue returns, the later is the deadline of its element.
        for (_, operation, is_return) in prefix.events() {
            called += usize::from(!is_return);
            if is_return && self.roles[operation as usize] == Role::Enqueue {
                let dequeue = &mut self.dequeues[operation as usize];
                if !prefix.returned(*dequeue) && soonest[called] < prefix.call(*dequeue) {
                    *dequeue = free.next().unwrap_or(*dequeue);
                }
            }
        }
    }

    /// The elements in an order in which they can pass through the queue. Fails if there is none.
    fn sorted(&self, gaps: &[Point]) -> Result<Vec<u32>, Hint> {
        let prefix = self.prefix;
        let mut owners = vec![NONE; self.dequeues.len()];
        let mut staying = Vec::new();
        for element in self.elements() {
            owners[element as usize] = element;
            match self.dequeue(element) {
                NONE => staying.push((NEVER, element)),
                dequeue => owners[dequeue as usize] = element,
            }
        }
        // The times and elements of the calls and returns of enqueues, and of those of dequeues.
        let mut lists: [Vec<(u32, u32)>; 4] = Default::default();
        for (time, operation, is_return) in prefix.events() {
            let element = owners[operation as usize];
            if element != NONE {
                let list = 2 * usize::from(element != operation) + usize::from(is_return);
                lists[list].push((time, element));
            }
        }
        lists[2].extend(staying);
        let count = lists[0].len();
        let [mut put_calls, mut put_ends, mut take_calls, mut take_ends] =
            lists.map(|it| it.into_iter().peekable());
        let mut gaps = gaps.iter().map(|it| it.0).peekable();
        // Element → how many of its two calls are early enough, or `DONE`.
        const DONE: u8 = 3;
        let mut passed = vec![0; owners.len()];
        let (mut ready, mut sorted) = (Vec::new(), Vec::with_capacity(count));
        while sorted.len() < count {
            let [put_end, take_end] = [&mut put_ends, &mut take_ends].map(|ends| {
                while ends.next_if(|it| passed[it.1 as usize] == DONE).is_some() {}
                ends.peek().map_or(NEVER, |it| it.0)
            });
            while gaps.next_if(|gap| *gap < put_end).is_some() {}
            let (a, b) = (take_end.min(put_end), take_end.min(*gaps.peek().unwrap_or(&NEVER)));
            for (calls, limit) in [(&mut put_calls, a), (&mut take_calls, b)] {
                while let Some((_, element)) = calls.next_if(|it| it.0 <= limit) {
                    passed[element as usize] += 1;
                    if passed[element as usize] == 2 {
                        ready.push(element);
                    }
                }
            }
            let element = ready.pop().ok_or(take_end)?;
            passed[element as usize] = DONE;
            sorted.push(element);
        }
        Ok(sorted)
    }

    /// Adds the operations of the elements to the gaps, each as early as possible.
    fn schedule(&self, elements: &[u32], gaps: Vec<Point>, in_order: bool) -> Vec<Point> {
        let mut points = Vec::with_capacity(self.dequeues.len());
        let (mut enqueued, mut dequeued) = (0, 0);
        for (number, &element) in (1..).zip(elements) {
            if !in_order {
                (enqueued, dequeued) = (0, 0);
            }
            let dequeue = self.dequeue(element);
            let (put_call, take_call) = (self.prefix.call(element), self.prefix.call(dequeue));
            let before = &gaps[..gaps.partition_point(|it| it.0 < take_call)];
            enqueued = enqueued.max(put_call).max(before.last().map_or(0, |it| it.0));
            dequeued = dequeued.max(enqueued).max(take_call);
            points.push((enqueued, 2 * number, element));
            if dequeued != NEVER {
                points.push((dequeued, 2 * number + 1, dequeue));
            }
        }
        points.extend(gaps);
        points
    }
}
