//! The message indexes of Confluent's wire format, which identify a record's message type by its
//! declaration path in the file.
//!
//! They are zigzag varints: a count, then each index. The common path `[0]` is a single zero byte.

use super::descriptor::DescriptorSet;
use super::wire::{Fields, put_varint, unzigzag, zigzag};

impl DescriptorSet {
    /// The encoded indexes of the root message.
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
    /// Skips a record's indexes, which must identify the root message.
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
                "the record is message {actual:?} of its schema, but {} is message {:?}",
                root.name, root.indexes
            ));
        }
        Ok(fields.rest())
    }
}
