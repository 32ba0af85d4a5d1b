//! A set of numbers that finds its next member quickly, however far away it is.

use std::ops::Range;

/// A bit for each number. Each higher layer has a bit for each word below it that is not zero.
pub struct Bits([Vec<u64>; 3]);

impl Bits {
    /// An empty set for numbers up to `most`.
    pub fn new(most: usize) -> Self {
        Bits([6, 12, 18].map(|shift| vec![0; (most >> shift) + 2]))
    }

    #[inline]
    pub fn insert(&mut self, mut number: usize) {
        for layer in &mut self.0 {
            layer[number >> 6] |= 1 << (number & 63);
            number >>= 6;
        }
    }

    #[inline]
    pub fn remove(&mut self, mut number: usize) {
        for layer in &mut self.0 {
            layer[number >> 6] &= !(1 << (number & 63));
            if layer[number >> 6] != 0 {
                return;
            }
            number >>= 6;
        }
    }

    /// The smallest member in a range.
    #[inline]
    pub fn first(&self, range: Range<usize>) -> Option<usize> {
        let (mut layer, mut from) = (0, range.start);
        while from << (6 * layer) < range.end {
            let word = self.0[layer][from >> 6] >> (from & 63);
            if word != 0 {
                from += word.trailing_zeros() as usize;
                for below in self.0[..layer].iter().rev() {
                    from = from << 6 | below[from].trailing_zeros() as usize;
                }
                return (from < range.end).then_some(from);
            }
            (layer, from) =
                if layer < 2 { (layer + 1, (from >> 6) + 1) } else { (2, (from | 63) + 1) };
        }
        None
    }
}
