//! Which message of its schema a framed record is: the message's place in the file, then in the
//! message around it, and so on. How many numbers there are and then each of them, as zigzag
//! varints; the first message of a file, which most are, is one zero byte.

use super::descriptor::Set;
use super::wire::{Fields, put_varint, unzigzag, zigzag};

impl Set {
    /// The place of the message that is read and written.
    pub fn place(&self) -> Vec<u8> {
        let place = &self.messages[self.root].place;
        if place[..] == [0] {
            return vec![0];
        }
        let mut out = Vec::new();
        put_varint(zigzag(place.len() as i64), &mut out);
        place.iter().for_each(|i| put_varint(zigzag(i64::from(*i)), &mut out));
        out
    }
    /// Past the place that a record has, which must be this message's.
    pub fn pass<'a>(&self, bytes: &'a [u8]) -> Result<&'a [u8], String> {
        let mut fields = Fields::new(bytes);
        let mut next = || fields.varint().map(unzigzag);
        let count = next()?;
        let mut is = Vec::new();
        for _ in 0..count {
            is.push(next()?);
        }
        if count == 0 {
            is.push(0);
        }
        let root = &self.messages[self.root];
        if count < 0 || !is.iter().copied().eq(root.place.iter().map(|i| i64::from(*i))) {
            return Err(format!(
                "message {is:?} of its schema, where {} is {:?} of its file",
                root.name, root.place
            ));
        }
        Ok(fields.rest())
    }
}
