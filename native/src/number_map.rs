//! A map whose keys are the numbers of values or states.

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
        let limit = if keys > FITS_IN_CACHE { 4 * keys } else { 16 };
        NumberMap { low: Default::default(), high: FxHashMap::default(), limit, default }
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
