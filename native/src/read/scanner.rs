//! Reads values in EDN and JSON.
//!
//! For a value that is not plain, such as a map, the scanner only finds the end. Its text becomes a
//! `Data::Unusual`, and Python checks it.

use super::transactions::ListText;
use crate::history::objects::MAX_DEPTH;
use crate::history::values::{Data, NIL, Value, Values};

/// `harness.core.values.EXACT`.
const EXACT: f64 = (1u64 << 53) as f64;

#[derive(Clone, Copy)]
pub enum Number {
    Int(i64),
    Float(f64),
}

pub struct Scanner<'a> {
    pub text: &'a [u8],
    pub at: usize,
    pub json: bool,
    pub values: &'a mut Values,
    /// The items of the lists that are being read.
    pub items: &'a mut Vec<Value>,
    /// Recent words, by their first four bytes.
    pub words: &'a mut [Word; 256],
    /// The text of each list that transactions have read, by the number of the list.
    pub list_texts: &'a mut Vec<ListText>,
}

/// A short text that was read before, with the number that it stands for. Most events repeat a few.
#[derive(Clone, Copy, Default)]
pub struct Word {
    /// The text is in the low bytes, which `mask` selects. Both are 0 if no text is known.
    text: u128,
    mask: u128,
    pub length: usize,
    pub value: u32,
}

impl Word {
    /// The first bytes of a result of `Scanner::ahead`. `length` must be less than 16.
    pub fn new(ahead: u128, length: usize, value: u32) -> Self {
        let mask = (1 << (8 * length)) - 1;
        Word { text: ahead & mask, mask, length, value }
    }

    /// Whether a result of `Scanner::ahead` begins with this text.
    #[inline(always)]
    pub fn begins(&self, ahead: u128) -> bool {
        self.mask != 0 && ahead & self.mask == self.text
    }
}

/// Whether each byte ends a token.
const ENDS_TOKEN: [bool; 256] = {
    let (mut table, ends) = ([false; 256], b" \t\r\n,[](){}\";");
    let mut place = 0;
    while place < ends.len() {
        table[ends[place] as usize] = true;
        place += 1;
    }
    table
};

impl<'a> Scanner<'a> {
    #[inline(always)]
    pub fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    /// The next 16 bytes, with the first one lowest. 0 near the end of the text.
    #[inline(always)]
    pub fn ahead(&self) -> u128 {
        self.text[self.at..].first_chunk().map_or(0, |it| u128::from_le_bytes(*it))
    }

    /// Skips a byte if it is the next one.
    #[inline(always)]
    pub fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    /// Skips bytes, and returns them.
    #[inline(always)]
    pub fn skip(&mut self, wanted: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = &self.text[self.at..];
        let length = rest.iter().position(|it| !wanted(*it)).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    /// Skips white space, and returns the next byte. In EDN, commas are white space.
    #[inline(always)]
    pub fn blanks(&mut self) -> Option<u8> {
        loop {
            match self.peek()? {
                b' ' | b'\n' | b'\t' | b'\r' => {}
                b',' if !self.json => {}
                byte => return Some(byte),
            }
            self.at += 1;
        }
    }

    /// A keyword, a symbol or a number. None at the end of the text, because it may be cut off.
    #[inline(always)]
    pub fn token(&mut self) -> Option<&'a [u8]> {
        let token = self.skip(|it| !ENDS_TOKEN[it as usize]);
        self.peek().map(|_| token)
    }

    /// A number as JSON writes it. For anything else, the position stays as it is.
    #[inline(always)]
    pub fn number(&mut self) -> Option<Number> {
        match self.short_number() {
            Some(number) => Some(Number::Int(number)),
            None => self.any_number(),
        }
    }

    /// Reads a natural number of up to 7 digits without a loop.
    #[inline(always)]
    pub fn tiny_number(&mut self) -> Option<u32> {
        const ONES: u64 = u64::MAX / 255;
        let text = u64::from_le_bytes(*self.text[self.at..].first_chunk()?);
        let digits = text ^ (ONES * 0x30);
        let others = (digits | digits.wrapping_add(ONES * 0x76)) & (ONES * 0x80);
        let length = others.trailing_zeros() as usize / 8;
        let ends = (1..8).contains(&length) && ENDS_TOKEN[(text >> (8 * length)) as u8 as usize];
        (ends && ((length == 1) | (digits as u8 != 0))).then_some(())?;
        self.at += length;
        Some(eight_digits(digits << (8 * (8 - length))) as u32)
    }

    /// The same for up to 15 digits.
    #[inline(always)]
    fn short_number(&mut self) -> Option<i64> {
        if let Some(number) = self.tiny_number() {
            return Some(number.into());
        }
        const ONES: u128 = u128::MAX / 255;
        let digits = self.ahead() ^ (ONES * 0x30);
        let others = (digits | digits.wrapping_add(ONES * 0x76)) & (ONES * 0x80);
        let length = others.trailing_zeros() as usize / 8;
        let ends = (1..16).contains(&length) && ENDS_TOKEN[self.text[self.at + length] as usize];
        (ends && (length == 1 || digits as u8 != 0)).then_some(())?;
        self.at += length;
        let digits = digits << (8 * (16 - length));
        Some(
            (eight_digits(digits as u64) * 100_000_000 + eight_digits((digits >> 64) as u64))
                as i64,
        )
    }

    fn any_number(&mut self) -> Option<Number> {
        let begin = self.at;
        let negative = self.take(b'-');
        let digits = self.skip(|it| it.is_ascii_digit());
        let found = match self.peek() {
            _ if digits.is_empty() || (digits[0] == b'0' && digits.len() > 1) => None,
            Some(b'.' | b'e' | b'E') => self.float(begin),
            Some(byte) if ENDS_TOKEN[byte as usize] && digits.len() < 20 => {
                let size = digits.iter().fold(0, |sum, it| sum * 10 + u64::from(it - b'0'));
                i64::try_from(size).ok().map(|it| Number::Int(if negative { -it } else { it }))
            }
            _ => None,
        };
        if found.is_none() {
            self.at = begin;
        }
        found
    }

    fn float(&mut self, begin: usize) -> Option<Number> {
        if self.take(b'.') && !self.peek()?.is_ascii_digit() {
            return None;
        }
        self.token()?;
        let text = std::str::from_utf8(&self.text[begin..self.at]).ok()?;
        let number: f64 = text.parse().ok().filter(|_| text.len() < 100)?;
        (number.abs() < EXACT).then_some(Number::Float(number))
    }

    /// The value that begins at the current position.
    #[inline(always)]
    pub fn value(&mut self, depth: usize) -> Option<Value> {
        if let Some(number) = self.short_number() {
            return self.values.add(Data::Int(number));
        }
        let (begin, text) = (self.at, self.ahead());
        let place = ((text as u32).wrapping_mul(0x9E37_79B9) >> 24) as usize;
        let word = &self.words[place];
        if word.begins(text) && ENDS_TOKEN[self.text[begin + word.length] as usize] {
            self.at += word.length;
            return Some(word.value);
        }
        let value = self.any_value(depth)?;
        let length = self.at - begin;
        if length < 16 && matches!(text as u8, b':' | b'"' | b'n') {
            self.words[place] = Word::new(text, length, value);
        }
        Some(value)
    }

    fn any_value(&mut self, depth: usize) -> Option<Value> {
        let begin = self.at;
        let first = self.peek()?;
        if first == b'-' || first.is_ascii_digit() {
            match self.number() {
                Some(Number::Int(it)) => return self.values.add(Data::Int(it)),
                Some(Number::Float(it)) if it.fract() == 0.0 => {
                    return self.values.add(Data::Int(it as i64));
                }
                Some(Number::Float(it)) => return self.values.add(Data::Float(it)),
                None => {}
            }
        }
        match first {
            b'"' => self.string(),
            b'[' => self.list(b']', depth),
            b'(' if !self.json => self.list(b')', depth),
            b'{' => self.unusual_map(depth),
            b'#' if !self.json => self.dispatch(depth),
            b'\\' if !self.json => {
                self.at = self.text.len().min(begin + 2);
                self.token().and_then(|_| self.unusual(begin))
            }
            _ => match self.token()? {
                b"" => None,
                b"nil" if !self.json => Some(NIL),
                b"null" if self.json => Some(NIL),
                word @ (b"true" | b"false") => self.values.add(Data::Bool(word == b"true")),
                word @ [b':' | b'a'..=b'z' | b'A'..=b'Z', _, ..]
                    if !self.json && word.iter().all(u8::is_ascii_graphic) =>
                {
                    self.values.add(Data::Text(word))
                }
                _ => self.unusual(begin),
            },
        }
    }

    /// The text from `begin` to the current position, as an unusual value.
    pub fn unusual(&mut self, begin: usize) -> Option<Value> {
        self.values.add(Data::Unusual(&self.text[begin..self.at]))
    }

    #[inline]
    fn string(&mut self) -> Option<Value> {
        let begin = self.at;
        self.at += 1;
        let text = self.skip(|it| (b' '..=b'~').contains(&it) && it != b'"' && it != b'\\');
        if self.take(b'"') {
            return self.values.add(Data::Text(text));
        }
        let (mut text, mut plain) = (text.to_vec(), true);
        while !self.take(b'"') {
            let escaped = self.take(b'\\');
            let byte = self.peek()?;
            self.at += 1;
            plain &= if escaped { b"\"\\/ntr".contains(&byte) } else { byte >= b' ' };
            text.push(match byte {
                b'n' if escaped => b'\n',
                b't' if escaped => b'\t',
                b'r' if escaped => b'\r',
                _ => byte,
            });
        }
        // Python has digits that are not ASCII, so a text that begins like a number may be one.
        let like_number = !text.is_ascii() && (text[0] == b'-' || text[0].is_ascii_digit());
        if plain && !like_number && std::str::from_utf8(&text).is_ok() {
            return self.values.add(Data::Text(&text));
        }
        self.unusual(begin)
    }

    /// Reads the items up to `closing` into `items`. Returns the place of the first one.
    fn items(&mut self, closing: u8, depth: usize) -> Option<usize> {
        let first = self.items.len();
        self.at += 1;
        while self.blanks()? != closing {
            if self.json && self.items.len() > first {
                // In an object, a name is followed by a colon. Python checks where they are.
                (self.take(b',') || (closing == b'}' && self.take(b':'))).then_some(())?;
                self.blanks()?;
            }
            let item = (depth < MAX_DEPTH).then(|| self.value(depth + 1))??;
            self.items.push(item);
        }
        self.at += 1;
        Some(first)
    }

    fn list(&mut self, closing: u8, depth: usize) -> Option<Value> {
        let first = self.items(closing, depth)?;
        self.list_from(first)
    }

    fn list_from(&mut self, first: usize) -> Option<Value> {
        let list = self.values.add(Data::List(&self.items[first..]));
        self.items.truncate(first);
        list
    }

    fn unusual_map(&mut self, depth: usize) -> Option<Value> {
        let begin = self.at;
        let first = self.items(b'}', depth)?;
        self.items.truncate(first);
        self.unusual(begin)
    }

    /// A value of EDN that begins with `#`. Only sets of natural numbers are plain.
    fn dispatch(&mut self, depth: usize) -> Option<Value> {
        let begin = self.at;
        self.at += 1;
        match self.peek()? {
            b'_' | b'<' => return None,
            b'"' => drop(self.string()?),
            b'#' | b'\'' => drop(self.token()?),
            b'{' => {
                let first = self.items(b'}', depth)?;
                let (items, values) = (&mut self.items[first..], &*self.values);
                if items.iter().all(|it| text_order(values.get(*it)).is_some()) {
                    items.sort_by_cached_key(|it| text_order(values.get(*it)));
                    return self.list_from(first);
                }
                self.items.truncate(first);
            }
            _ => {
                self.token()?;
                self.blanks()?;
                (depth < MAX_DEPTH).then(|| self.value(depth + 1))??;
            }
        }
        self.unusual(begin)
    }
}

/// The number with one digit in each byte. The first digit is in the lowest byte.
#[inline(always)]
fn eight_digits(digits: u64) -> u64 {
    // Neighbours are combined to numbers of two, four and eight digits.
    let two = (digits * 10 + (digits >> 8)) & 0x00FF_00FF_00FF_00FF;
    let four = (two * 100 + (two >> 16)) & 0x0000_FFFF_0000_FFFF;
    (four.wrapping_mul(10_000) + (four >> 32)) & 0xFFFF_FFFF
}

/// Sorts natural numbers like their texts, as `harness.histories.syntax.edn` sorts a set.
fn text_order(data: Data) -> Option<(u64, u32)> {
    let Data::Int(number @ 0..) = data else { return None };
    let digits = number.checked_ilog10().unwrap_or(0);
    Some((number as u64 * 10u64.pow(18 - digits), digits))
}
