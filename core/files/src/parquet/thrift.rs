//! Removes private fields from a Parquet footer, which is in Thrift's compact protocol.
//!
//! Dremio used field ids of `ColumnMetaData` that the format later assigned. Thrift readers skip a
//! field of an unexpected type, but the parquet crate misreads it.

/// The field ids that lead to a `ColumnMetaData`: `row_groups`, `columns`, `meta_data`.
const COLUMN_METADATA: [u64; 3] = [4, 1, 3];
/// From this id on, its fields (Bloom filters, size statistics) are not needed to read rows.
const FIRST_OPTIONAL_ID: u64 = 14;
const DEPTH_MAX: usize = 32;
const STRUCT: u8 = 12;

/// None if the footer is malformed.
pub fn without_optional_fields(footer: &[u8]) -> Option<Vec<u8>> {
    let mut copier = Copier { rest: footer, out: Vec::new(), path: Vec::new() };
    copier.value(STRUCT, 0)?;
    Some(copier.out)
}

struct Copier<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    path: Vec<u64>,
}

impl Copier<'_> {
    fn bytes(&mut self, n: u64) -> Option<&[u8]> {
        let (bytes, rest) = self.rest.split_at_checked(n.try_into().ok()?)?;
        self.rest = rest;
        self.out.extend_from_slice(bytes);
        Some(bytes)
    }

    fn varint(&mut self) -> Option<u64> {
        let length = self.rest.iter().take(10).position(|b| *b < 0x80)? as u64 + 1;
        Some(self.bytes(length)?.iter().rev().fold(0, |n, b| n << 7 | u64::from(b & 0x7f)))
    }

    fn value(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            _ if depth > DEPTH_MAX => None,
            1..=3 => self.bytes(1).map(drop), // bool, byte
            4..=6 => self.varint().map(drop), // i16, i32, i64
            7 => self.bytes(8).map(drop),     // double
            8 => self.varint().and_then(|n| self.bytes(n).map(drop)), // binary
            9 | 10 => self.list(depth),
            STRUCT => self.fields(depth),
            _ => None,
        }
    }

    fn list(&mut self, depth: usize) -> Option<()> {
        let header = self.bytes(1)?[0];
        let length = if header >> 4 == 15 { self.varint()? } else { u64::from(header >> 4) };
        (0..length).try_for_each(|_| self.value(header & 15, depth + 1))
    }

    fn fields(&mut self, depth: usize) -> Option<()> {
        let mut id = 0;
        loop {
            let start = self.out.len();
            let header = self.bytes(1)?[0];
            if header == 0 {
                return Some(());
            }
            id = if header >> 4 == 0 { self.varint()? / 2 } else { id + u64::from(header >> 4) };
            // A bool's value is in its header.
            if header & 15 > 2 {
                self.path.push(id);
                self.value(header & 15, depth + 1)?;
                self.path.pop();
            }
            if self.path == COLUMN_METADATA && id >= FIRST_OPTIONAL_ID {
                self.out.truncate(start);
            }
        }
    }
}
