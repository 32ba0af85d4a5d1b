//! Reads the names of fields, and numbers them.

use super::scanner::{Scanner, Word};

/// The names of the fields of an `Event`.
pub const USUAL: [&str; 12] = [
    "process", "type", "f", "key", "value", "result", "error", "node", "index", "of", "position",
    "time",
];

/// An event has a bit for each name.
const MOST: usize = 64;

pub struct Names {
    names: Vec<Vec<u8>>,
    /// What has last followed the beginning of an event, and each field. It is probably next again.
    /// A gap is the text between two values, such as `, :time `, with the number of the name in it.
    gaps: [Word; MOST + 1],
}

impl Names {
    pub fn new() -> Self {
        Names { names: USUAL.map(Vec::from).to_vec(), gaps: [Word::default(); MOST + 1] }
    }

    /// Reads the name after the field `last`, or the end of the event.
    #[inline(always)]
    pub fn next(&mut self, scanner: &mut Scanner, last: Option<usize>) -> Option<Option<usize>> {
        let (begin, place) = (scanner.at, last.map_or(0, |it| it + 1));
        let (text, gap) = (scanner.ahead(), &self.gaps[place]);
        if gap.begins(text) {
            scanner.at += gap.length;
            return Some(Some(gap.value as usize));
        }
        if scanner.blanks()? == b'}' {
            scanner.at += 1;
            return Some(None);
        }
        let name = self.number(read(scanner, last.is_none())?)?;
        // In EDN, only the blank after a name shows that the name ends there.
        let (ends, length) = (scanner.take(b' ') || scanner.json, scanner.at - begin);
        if ends && length < 16 && text != 0 {
            self.gaps[place] = Word::new(text, length, name as u32);
        }
        Some(Some(name))
    }

    fn number(&mut self, name: &[u8]) -> Option<usize> {
        let place = self.names.iter().position(|it| it == name).unwrap_or_else(|| {
            self.names.push(name.to_vec());
            self.names.len() - 1
        });
        (place < MOST).then_some(place)
    }

    /// The names whose bits are set.
    pub fn of(&self, fields: u64) -> Vec<String> {
        let names = self.names.iter().take(MOST).enumerate();
        let used = names.filter(|(bit, _)| fields >> bit & 1 != 0);
        used.map(|(_, name)| String::from_utf8_lossy(name).into_owned()).collect()
    }
}

fn read<'a>(scanner: &mut Scanner<'a>, first: bool) -> Option<&'a [u8]> {
    if !scanner.json {
        return scanner.take(b':').then(|| scanner.token())?;
    }
    (first || scanner.take(b',')).then(|| scanner.blanks())??;
    let name = scanner.take(b'"').then(|| scanner.skip(|it| it != b'"' && it != b'\\'))?;
    scanner.take(b'"').then(|| scanner.blanks())??;
    scanner.take(b':').then_some(name)
}
