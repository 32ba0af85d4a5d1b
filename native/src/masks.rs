//! Bit masks of any width. They hold one bit for each open operation, or several packed counts.

/// A mask with a fixed or a dynamic number of words. Both operands of a method must have the same.
pub trait Mask: Clone + Default + Send + AsRef<[u64]> + AsMut<[u64]> {
    fn zero(words: usize) -> Self;

    #[inline(always)]
    fn has(&self, bit: u32) -> bool {
        self.as_ref()[(bit >> 6) as usize] >> (bit & 63) & 1 != 0
    }

    #[inline(always)]
    fn set(&mut self, bit: u32) {
        self.as_mut()[(bit >> 6) as usize] |= 1 << (bit & 63);
    }

    #[inline(always)]
    fn unset(&mut self, bit: u32) {
        self.as_mut()[(bit >> 6) as usize] &= !(1 << (bit & 63));
    }

    #[inline(always)]
    fn is_zero(&self) -> bool {
        self.as_ref().iter().all(|word| *word == 0)
    }

    /// `self |= other`
    #[inline(always)]
    fn join(&mut self, other: &Self) {
        for (word, other) in self.as_mut().iter_mut().zip(other.as_ref()) {
            *word |= other;
        }
    }

    /// `self & !other`
    #[inline(always)]
    fn without(&self, other: &Self) -> Self {
        let mut result = self.clone();
        for (word, other) in result.as_mut().iter_mut().zip(other.as_ref()) {
            *word &= !other;
        }
        result
    }

    /// `self & !other != 0`: whether `self` is not a subset of `other`.
    #[inline(always)]
    fn exceeds(&self, other: &Self) -> bool {
        let pairs = self.as_ref().iter().zip(other.as_ref());
        pairs.fold(0, |rest, (word, other)| rest | word & !other) != 0
    }
}

impl<const N: usize> Mask for [u64; N]
where
    Self: Default,
{
    #[inline(always)]
    fn zero(words: usize) -> Self {
        debug_assert!(words <= N);
        [0; N]
    }
}

impl Mask for Box<[u64]> {
    fn zero(words: usize) -> Self {
        vec![0; words].into_boxed_slice()
    }
}
