//! The antichain search: carries a set of configurations from one return to the next.
//!
//! `harness/checker/search/antichain.py` explains the search, and why none of its rules changes a
//! verdict. Comments here refer to those rules by their numbers. There are two differences:
//!
//! - Unanswered operations are counted by class (rule 3), instead of having a bit each.
//! - The search first runs with a limited number of configurations: a beam. Most orders are found
//!   with a few configurations. A beam may miss an order, so its result "there is none" counts only
//!   if it has dropped no configuration (`truncated`).

use crate::configs::{Config, Configs};
use crate::masks::Mask;
use crate::open_operations::{Layout, OpenOperation, OpenOperations, has_unused};
use crate::problem::{Context, NONE, Next, Problem, Solved};
use crate::steps::Steps;
use crate::witness;
use pyo3::PyResult;

/// The widths of the beams: how many configurations each may carry. The last one has no limit, so
/// it is exact.
pub const BEAMS: [usize; 6] = [2, 64, 256, 1024, 8192, usize::MAX];

/// On its way to one return, a beam may visit this many configurations per configuration of its
/// width.
const VISITS_PER_WIDTH: usize = 64;

/// Searches for a legal order with beams of these widths, one after the other, until one succeeds.
/// If none does, the inner error is the position of the latest return that a beam has reached.
pub fn search(
    problem: &Problem,
    widths: &[usize],
    context: &mut Context,
) -> PyResult<Result<Solved, u32>> {
    let layout = Layout::of(problem);
    match layout.words {
        0 | 1 => beams::<[u64; 1]>(problem, &layout, widths, context),
        2 => beams::<[u64; 2]>(problem, &layout, widths, context),
        3 | 4 => beams::<[u64; 4]>(problem, &layout, widths, context),
        _ => beams::<Box<[u64]>>(problem, &layout, widths, context),
    }
}

fn beams<M: Mask>(
    problem: &Problem,
    layout: &Layout,
    widths: &[usize],
    context: &mut Context,
) -> PyResult<Result<Solved, u32>> {
    let (mut visited, mut reached) = (0, 0);
    for &width in widths {
        context.clock.check_if_due()?;
        let mut beam = Antichain::<M>::new(problem, layout, width, context);
        let dead = beam.run()?;
        visited += beam.visited;
        let widest = beam.widest;
        let Some(dead) = dead else {
            let steps = beam.steps.unroll(beam.configs.get(0).configs[0].last_step);
            let order = witness::linearization(problem, context, &steps, &layout.ends)?;
            return Ok(Ok(Solved { widest, ..Solved::legal(order, visited) }));
        };
        if !beam.truncated {
            return Ok(Ok(Solved { widest, ..Solved::violation(dead, visited) }));
        }
        reached = reached.max(dead);
    }
    Ok(Err(reached))
}

/// A step that the search considers, with the configuration after it.
struct Candidate<M> {
    after: u32,
    config: Config<M>,
    /// As in `Step`.
    operation: i32,
    /// Rule 5 does not apply to the step, so it is never useless.
    required: bool,
}

struct Antichain<'a, M> {
    problem: &'a Problem,
    context: &'a mut Context,
    layout: &'a Layout,
    width: usize,
    truncated: bool,
    visited: u64,
    widest: usize,
    /// The position of the current return, and the slot of its operation.
    position: u32,
    slot: u32,
    open: OpenOperations<M>,
    /// The configurations. While a return is handled, all that were visited on the way to it. Each
    /// group has the open observers that its state allows.
    configs: Configs<M>,
    /// Used in `settle`. Each group has the open observers that its state refuses.
    settled: Configs<M>,
    /// Configurations (with their state) in which the returning operation is linearized.
    accepted: Vec<(u32, Config<M>)>,
    /// Configurations (with the index of their group) in which it is not, or not necessarily.
    queue: Vec<(usize, Config<M>)>,
    writes: Vec<OpenOperation>,
    unanswered_writes: Vec<(usize, u32)>,
    steps: Steps,
}

impl<'a, M: Mask> Antichain<'a, M> {
    fn new(
        problem: &'a Problem,
        layout: &'a Layout,
        width: usize,
        context: &'a mut Context,
    ) -> Self {
        let mut configs = Configs::default();
        let zero = || M::zero(layout.words);
        let group = configs.add(problem.initial, zero());
        let first = Config { used: zero(), free: zero(), spent: zero(), last_step: NONE };
        configs.get_mut(group).configs.push(first);
        Antichain {
            problem,
            context,
            layout,
            width,
            truncated: false,
            visited: 0,
            widest: 1,
            position: 0,
            slot: 0,
            open: OpenOperations::new(problem, layout),
            configs,
            settled: Configs::default(),
            accepted: Vec::new(),
            queue: Vec::new(),
            writes: Vec::new(),
            unanswered_writes: Vec::new(),
            steps: Steps::new(),
        }
    }

    /// Processes all events. Returns the position of the first return that no configuration passes.
    fn run(&mut self) -> PyResult<Option<u32>> {
        let problem = self.problem;
        for (position, event) in problem.events.iter().enumerate() {
            let (operation, position) = (event >> 1, position as u32);
            let cls = problem.classes[operation as usize];
            self.context.clock.tick(1)?;
            if event & 1 == 0 {
                if problem.returned[operation as usize] {
                    self.open.open(problem, &self.layout.ends, operation, cls);
                } else {
                    self.open.call_unanswered(problem, self.layout, cls);
                }
                continue;
            }
            let slot = self.open.slot(operation);
            (self.position, self.slot) = (position, slot);
            let observes = problem.kinds[cls as usize].observes();
            if self.configs.len() == 1 {
                let state = self.configs.get(0).state;
                let used = matches!(&self.configs.get(0).configs[..], [one] if one.used.has(slot));
                let seen = observes && self.context.step(problem, state, cls)? != Next::Refused;
                if used || seen {
                    // In every configuration the operation is linearized already, or the state
                    // allows it (rule 1). So the configurations stay the same, except that its slot
                    // is freed.
                    self.open.close(problem, operation, cls);
                    if let [only] = &mut self.configs.get_mut(0).configs[..] {
                        only.forget(slot);
                        continue;
                    }
                    self.accepted
                        .extend(self.configs.get_mut(0).configs.drain(..).map(|it| (state, it)));
                    self.settle()?;
                    continue;
                }
            }
            self.pass(observes)?;
            if self.accepted.is_empty() {
                return Ok(Some(position));
            }
            self.open.close(problem, operation, cls);
            self.settle()?;
        }
        Ok(None)
    }

    /// Collects the configurations in which the returning operation is linearized.
    fn pass(&mut self, observes: bool) -> PyResult<()> {
        let slot = self.slot;
        self.queue.clear();
        for place in 0..self.configs.len() {
            let allowed = self.open.allowed(self.context, self.configs.get(place).state)?;
            let group = self.configs.get_mut(place);
            let all = observes && allowed.has(slot);
            group.observers = allowed;
            for config in &group.configs {
                let is_linearized = all || config.used.has(slot);
                // A free operation may count as linearized before an earlier write. The queue also
                // tries the steps with which it takes effect now (rule 2).
                if is_linearized || config.free.has(slot) {
                    self.accepted.push((group.state, config.clone()));
                }
                if !is_linearized {
                    self.queue.push((place, config.clone()));
                }
            }
        }
        if self.queue.is_empty() {
            return Ok(());
        }
        self.open.useful_writes(slot, &mut self.writes, &mut self.unanswered_writes);
        let mut head = 0;
        while head < self.queue.len() {
            self.context.clock.tick(8)?;
            if self.accepted.len() >= self.width
                || self.queue.len() > self.width.saturating_mul(VISITS_PER_WIDTH)
            {
                self.truncated = true;
                break;
            }
            let (group, config) = self.queue[head].clone();
            head += 1;
            self.expand(group, config)?;
        }
        self.visited += self.queue.len() as u64;
        Ok(())
    }

    /// Considers all steps from one configuration.
    fn expand(&mut self, group: usize, config: Config<M>) -> PyResult<()> {
        let Config { mut used, free, spent, last_step } = config;
        let state = self.configs.get(group).state;
        used.join(&self.configs.get(group).observers);
        let total = self.open.total.without(&used);
        // After the step the operation is used and not free. A write also frees all other unused
        // operations that are allowed in every state (rule 2).
        let step = |one: OpenOperation, after, is_write: bool, required| {
            let mut used = used.clone();
            used.set(one.slot);
            let mut free = if is_write { total.clone() } else { free.clone() };
            free.unset(one.slot);
            let config = Config { used, free, spent: spent.clone(), last_step };
            Candidate { after, config, operation: one.operation as i32, required }
        };
        for place in 0..self.writes.len() {
            let one = self.writes[place];
            // Rule 3: of the unused writes with the same effect, only the first to return is tried.
            if !used.has(one.slot) && !has_unused(&self.writes[..place], one.to, &used) {
                self.consider(step(one, one.to, true, false))?;
            }
        }
        for place in 0..self.open.cas.list(state).len() {
            let cas = self.open.cas.list(state);
            let one = cas[place];
            if !used.has(one.slot) && !has_unused(&cas[..place], one.to, &used) {
                self.consider(step(one, one.to, false, true))?;
            }
        }
        for place in 0..self.open.by_table.len() {
            let one = self.open.by_table[place];
            if used.has(one.slot) {
                continue;
            }
            let same = |other: &OpenOperation| other.to == one.to && !used.has(other.slot);
            let instead = |other: &OpenOperation| free.has(one.slot) || !free.has(other.slot);
            if self.open.by_table[..place].iter().any(|other| same(other) && instead(other)) {
                continue;
            }
            let next = self.context.next(state, one.to)?;
            let required = !total.has(one.slot);
            for number in 0.. {
                let Some(after) = self.context.successor(next, number) else { break };
                self.consider(step(one, after, false, required))?;
            }
        }
        if self.open.unanswered.is_empty() {
            return Ok(());
        }
        let config = Config { used, free, spent, last_step };
        self.expand_unanswered(state, config, total)
    }

    /// Considers the steps of unanswered operations. A class is skipped while an operation with the
    /// same effect that will return is unused (rule 3).
    fn expand_unanswered(&mut self, state: u32, config: Config<M>, total: M) -> PyResult<()> {
        let step = |spent, cls: u32, after, free: &M, required| {
            let (used, free, last_step) = (config.used.clone(), free.clone(), config.last_step);
            let config = Config { used, free, spent, last_step };
            Candidate { after, config, operation: !(cls as i32), required }
        };
        for place in 0..self.unanswered_writes.len() {
            let (index, after) = self.unanswered_writes[place];
            let class = &self.open.unanswered[index];
            if class.left(&config.spent) && !has_unused(&self.open.writes, after, &config.used) {
                let taken = step(class.spend(&config.spent), class.cls, after, &total, false);
                self.consider(taken)?;
            }
        }
        for place in 0..self.open.unanswered_cas.list(state).len() {
            let (index, after) = self.open.unanswered_cas.list(state)[place];
            let class = &self.open.unanswered[index];
            let answered = self.open.cas.list(state);
            if class.left(&config.spent) && !has_unused(answered, after, &config.used) {
                let taken = step(class.spend(&config.spent), class.cls, after, &config.free, true);
                self.consider(taken)?;
            }
        }
        for place in 0..self.open.unanswered_by_table.len() {
            let class = &self.open.unanswered[self.open.unanswered_by_table[place]];
            let answered = has_unused(&self.open.by_table, class.cls, &config.used);
            if answered || !class.left(&config.spent) {
                continue;
            }
            let (cls, spent) = (class.cls, class.spend(&config.spent));
            let next = self.context.next(state, cls)?;
            for number in 0.. {
                let Some(after) = self.context.successor(next, number) else { break };
                // A step that changes nothing is not needed: the operation may never take effect.
                if after != state && after != self.problem.mute {
                    let taken = step(spent.clone(), cls, after, &config.free, true);
                    self.consider(taken)?;
                }
            }
        }
        Ok(())
    }

    /// Adds the configuration after a step, unless the step is useless (rule 5) or another
    /// configuration dominates it (rule 4).
    #[inline]
    fn consider(&mut self, candidate: Candidate<M>) -> PyResult<()> {
        let Candidate { after, mut config, operation, required } = candidate;
        let place = match self.configs.find(after) {
            Some(place) => place,
            None => self.configs.add(after, self.open.allowed(self.context, after)?),
        };
        let group = self.configs.get_mut(place);
        let satisfied = config.used.has(self.slot) || group.observers.has(self.slot);
        let useful = satisfied
            || required
            || group.observers.exceeds(&config.used)
            || self.open.enables(self.context, self.problem, after, &config.used)?;
        if !useful {
            return Ok(());
        }
        let refused = self.open.observers.without(&group.observers);
        self.context.clock.tick(group.configs.len() + 4)?;
        let guards = &self.open.guards;
        let observers = &self.open.observers;
        if group.configs.iter().any(|one| one.dominates(&config, observers, &refused, guards)) {
            return Ok(());
        }
        config.last_step = self.steps.push(config.last_step, self.position, operation, after);
        group.configs.push(config.clone());
        if satisfied {
            self.accepted.push((after, config));
        } else {
            self.queue.push((place, config));
        }
        Ok(())
    }

    /// Makes the accepted configurations the current ones: frees the slot, removes configurations
    /// that others dominate (rule 4), and keeps at most `width`. Leaves `accepted` empty.
    fn settle(&mut self) -> PyResult<()> {
        if self.steps.is_long() {
            self.steps.collect(self.accepted.iter_mut().map(|it| &mut it.1.last_step));
        }
        if self.accepted.len() == 1 {
            let (state, mut config) = self.accepted.swap_remove(0);
            config.forget(self.slot);
            self.configs.clear();
            let only = self.configs.add(state, M::zero(self.layout.words));
            self.configs.get_mut(only).configs.push(config);
            return Ok(());
        }
        self.settled.clear();
        let (observers, guards) = (&self.open.observers, &self.open.guards);
        for (state, mut config) in self.accepted.drain(..) {
            config.forget(self.slot);
            let place = match self.settled.find(state) {
                Some(place) => place,
                None => {
                    let allowed = self.open.allowed(self.context, state)?;
                    self.settled.add(state, observers.without(&allowed))
                }
            };
            let group = self.settled.get_mut(place);
            self.context.clock.tick(group.configs.len())?;
            let refused = &group.observers;
            if group.configs.iter().any(|one| one.dominates(&config, observers, refused, guards)) {
                continue;
            }
            group.configs.retain(|one| !config.dominates(one, observers, refused, guards));
            group.configs.push(config);
        }
        if self.settled.count() > self.width {
            self.truncated = true;
            self.settled.truncate(self.width);
        }
        self.widest = self.widest.max(self.settled.count());
        std::mem::swap(&mut self.configs, &mut self.settled);
        Ok(())
    }
}
