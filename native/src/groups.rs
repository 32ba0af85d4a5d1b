//! Many short lists in one vector (compressed sparse rows).

#[derive(Clone)]
pub struct Groups<T> {
    /// The place of the first item of each group, and the number of items.
    firsts: Vec<u32>,
    pub items: Vec<T>,
}

impl<T: Copy + Default> Groups<T> {
    /// Sorts items into `count` groups. Within a group they keep their order.
    pub fn new(count: usize, items: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let mut firsts = vec![0u32; count + 2];
        items.clone().for_each(|(group, _)| firsts[group as usize + 2] += 1);
        for group in 2..firsts.len() {
            firsts[group] += firsts[group - 1];
        }
        let mut sorted = vec![T::default(); firsts[count + 1] as usize];
        items.for_each(|(group, item)| {
            let next = &mut firsts[group as usize + 1];
            sorted[*next as usize] = item;
            *next += 1;
        });
        firsts.pop();
        Groups { firsts, items: sorted }
    }

    pub fn empty() -> Self {
        Groups { firsts: vec![0], items: Vec::new() }
    }

    /// Adds a group.
    #[inline(always)]
    pub fn push(&mut self, items: impl IntoIterator<Item = T>) {
        items.into_iter().for_each(|it| self.items.push(it));
        self.firsts.push(self.items.len() as u32);
    }

    pub fn len(&self) -> usize {
        self.firsts.len() - 1
    }

    /// Where a group is in `items`.
    #[inline]
    pub fn range(&self, group: usize) -> std::ops::Range<usize> {
        self.firsts[group] as usize..self.firsts[group + 1] as usize
    }

    /// A group after the last one is empty.
    #[inline(always)]
    pub fn get(&self, group: u32) -> &[T] {
        match self.firsts.get(group as usize..group as usize + 2) {
            Some(&[first, end]) => &self.items[first as usize..end as usize],
            _ => &[],
        }
    }

    /// Each item with its group.
    pub fn iter(&self) -> impl Iterator<Item = (u32, T)> + Clone + '_ {
        (0..self.len() as u32).flat_map(|group| self.get(group).iter().map(move |it| (group, *it)))
    }
}
