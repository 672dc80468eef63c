//! Which message of its schema a framed record is: the message's place in the file, then in the
//! message around it, and so on. How many numbers there are and then each of them, as zigzag
//! varints; the first message of a file, which most are, is one zero byte.

use super::descriptor::DescriptorSet;
use super::wire::{Fields, put_varint, unzigzag, zigzag};

impl DescriptorSet {
    /// The place of the message that is read and written.
    pub fn encode_indexes(&self) -> Vec<u8> {
        let indexes = &self.messages[self.root].indexes;
        if indexes[..] == [0] {
            return vec![0];
        }
        let mut out = Vec::new();
        put_varint(zigzag(indexes.len() as i64), &mut out);
        indexes.iter().for_each(|i| put_varint(zigzag(i64::from(*i)), &mut out));
        out
    }
    /// Past the place that a record has, which must be this message's.
    pub fn skip_indexes<'a>(&self, bytes: &'a [u8]) -> Result<&'a [u8], String> {
        let mut fields = Fields::new(bytes);
        let mut next = || fields.varint().map(unzigzag);
        let count = next()?;
        let mut actual = Vec::new();
        for _ in 0..count {
            actual.push(next()?);
        }
        if count == 0 {
            actual.push(0);
        }
        let root = &self.messages[self.root];
        if count < 0 || !actual.iter().copied().eq(root.indexes.iter().map(|i| i64::from(*i))) {
            return Err(format!(
                "message {actual:?} of its schema, where {} is {:?} of its file",
                root.name, root.indexes
            ));
        }
        Ok(fields.rest())
    }
}
