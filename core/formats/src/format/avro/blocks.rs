//! Decodes the blocks of an Avro container file, whose records are concatenated without delimiters.

use super::AvroOptions;
use super::read::AvroDecoder;
use crate::format::rows::RowBuilder;
use arrow_array::ArrayRef;
use wellhead_base::Result;
use wellhead_expr::types::Field;

/// A decoder for the blocks of an Avro container file.
pub struct Blocks {
    reader: AvroDecoder,
    fields: Vec<Field>,
}

/// A decoded block. An unreadable record makes the rest of its block unreadable too.
pub struct Block {
    /// The number of decoded records.
    pub rows: usize,
    pub columns: Vec<ArrayRef>,
    /// The index of the first unreadable record, and the reason.
    pub bad: Option<(usize, String)>,
}

impl Blocks {
    pub fn new(schema: &str, fields: &[Field]) -> Result<Blocks> {
        let options = AvroOptions { schema: schema.to_owned(), ..AvroOptions::default() };
        Ok(Blocks {
            reader: AvroDecoder::new(&options, fields)?.with_logical_json(),
            fields: fields.to_vec(),
        })
    }

    /// The columns of a file with this schema, with nested and logical types.
    pub fn columns(schema: &str) -> Result<Vec<Field>> {
        let schema = super::Schema::parse(schema)?;
        let single = || vec![Field::new("value", schema.typed_column(schema.root))];
        Ok(schema.typed_fields(None).unwrap_or_else(single))
    }

    /// The timestamp columns that lose sub-millisecond digits.
    pub fn truncated_timestamps(&self) -> Vec<&str> {
        self.reader.truncated_timestamps()
    }

    /// Decodes `count` records. The count is untrusted, so memory is bounded by the data instead.
    pub fn decode(&mut self, mut block: &[u8], count: usize) -> Block {
        let mut rows = RowBuilder::new(&self.fields, count.min(block.len()));
        let mut n = 0;
        let bad = loop {
            if n == count {
                break (!block.is_empty())
                    .then(|| format!("{} bytes follow the last record of a block", block.len()));
            }
            if block.is_empty() {
                break Some("the block ends before this record".to_owned());
            }
            match self.reader.read_first(block, &mut rows) {
                Ok(0) => break Some("a block of empty records has data".to_owned()),
                Ok(used) => block = &block[used..],
                Err(why) => break Some(why),
            }
            rows.end(Ok(()));
            n += 1;
        };
        rows.columns.iter_mut().for_each(|c| c.truncate(n));
        Block { rows: n, columns: rows.finish().columns, bad: bad.map(|why| (n, why)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::cast::AsArray;
    use wellhead_expr::types::Type;

    const SCHEMA: &str = r#"{"type":"record","name":"r","fields":[{"name":"a","type":"long"},
        {"name":"s","type":"string"}]}"#;

    #[test]
    fn concatenated_records() {
        let mut b = Blocks::new(SCHEMA, &[Field::new("s", Type::String)]).expect("a record");
        let block = [2, 4, b'h', b'i', 4, 2, b'x'];
        let got = b.decode(&block, 2);
        assert_eq!((got.rows, got.bad), (2, None));
        assert_eq!(
            got.columns[0].as_string::<i32>().iter().collect::<Vec<_>>(),
            [Some("hi"), Some("x")]
        );
        for (bytes, count, rows) in
            [(&block[..6], 2, 1), (&block[..], 3, 2), (&block[..], 1, 1), (&[], usize::MAX, 0)]
        {
            let got = b.decode(bytes, count);
            assert_eq!(
                (got.rows, got.columns[0].len(), got.bad.map(|(n, _)| n)),
                (rows, rows, Some(rows))
            );
        }
    }
}
