//! Maps whose keys are the numbers of values or states.

use rustc_hash::FxHashMap;

/// A hash table with this number of keys still fits in the cache of the processor.
pub const FITS_IN_CACHE: usize = 4096;

/// Operations that are close in time mostly have close numbers. An array keeps these together in
/// memory, while a large hash table misses the cache for each one.
pub struct NumberMap<T> {
    /// One array for each value of the highest bit, which marks the small whole numbers.
    low: [Vec<T>; 2],
    /// The keys from `limit` on.
    high: FxHashMap<u32, T>,
    limit: usize,
    default: T,
}

impl<T: Copy> NumberMap<T> {
    /// A map for at most about `keys` keys. At first, every key has the value `default`.
    pub fn new(keys: usize, default: T) -> Self {
        let mut map =
            NumberMap { low: Default::default(), high: FxHashMap::default(), limit: 16, default };
        map.grow(keys);
        map
    }

    /// Raises the number of keys that the map is made for.
    pub fn grow(&mut self, keys: usize) {
        if keys > FITS_IN_CACHE {
            self.limit = self.limit.max(4 * keys);
            for (key, value) in std::mem::take(&mut self.high) {
                *self.get_mut(key) = value;
            }
        }
    }

    #[inline]
    pub fn get(&self, key: u32) -> T {
        let (array, place) = split(key);
        let found = match place < self.limit {
            true => self.low[array].get(place),
            false => self.high.get(&key),
        };
        *found.unwrap_or(&self.default)
    }

    #[inline]
    pub fn get_mut(&mut self, key: u32) -> &mut T {
        let (array, place) = split(key);
        if place >= self.limit {
            return self.high.entry(key).or_insert(self.default);
        }
        let array = &mut self.low[array];
        if place >= array.len() {
            array.resize(self.limit.min(place + 1024), self.default);
        }
        &mut array[place]
    }
}

#[inline]
fn split(key: u32) -> (usize, usize) {
    ((key >> 31) as usize, (key & u32::MAX >> 1) as usize)
}

/// A map whose keys are states. States are small numbers, so it is a vector.
#[derive(Default)]
pub struct ByState<T>(pub Vec<T>);

impl<T: Default> ByState<T> {
    #[inline(always)]
    pub fn get(&self, state: u32) -> Option<&T> {
        self.0.get(state as usize)
    }

    /// The value for a state, which is created if necessary.
    #[inline(always)]
    pub fn entry(&mut self, state: u32) -> &mut T {
        let place = state as usize;
        if self.0.len() <= place {
            self.0.resize_with(place + 1, T::default);
        }
        &mut self.0[place]
    }
}

impl<T> ByState<Vec<T>> {
    /// The list of a state.
    #[inline(always)]
    pub fn list(&self, state: u32) -> &[T] {
        self.get(state).map_or(&[], Vec::as_slice)
    }
}
