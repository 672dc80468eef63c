//! Avro container files, decoded with the same decoder as topics.

use crate::findings::{Finding, UnreadableRows};
use crate::losses::Losses;
use crate::options::{DeclaredType, Options};
use crate::rows::{Column, OpenedSource, RowSource, column};
use crate::source::{Source, describe_io_error};
use arrow_array::ArrayRef;
use std::io::{self, BufRead, BufReader, Read};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::{Field, Type};
use wellhead_formats::Format;
use wellhead_formats::format::AvroBlocks;
use wellhead_formats::topic_schema::TopicSchema;

/// The size limit of a block, compressed or not, and of a header value.
const BLOCK_BYTES_MAX: u64 = 256 << 20;
/// Entries of the header.
const ENTRIES_MAX: i64 = 1_000;

struct AvroSource {
    from: Box<dyn BufRead + Send>,
    codec: String,
    sync: [u8; 16],
    schema: String,
    fields: Vec<Field>,
    decoder: AvroBlocks,
    /// Records of the blocks before.
    records: u64,
    losses: Losses,
    /// Decodes the timestamps that are finer than a millisecond as text, which has all digits.
    exact_times: Option<(AvroBlocks, Vec<Field>)>,
}

fn corrupt(why: impl std::fmt::Display) -> Error {
    Error::new(Code::FS, format!("it is a damaged Avro file: {why}"))
}
fn read_error(e: io::Error) -> Error {
    match e.kind() {
        io::ErrorKind::UnexpectedEof => Error::new(
            Code::FS,
            "it ends in the middle of a block: it was cut off, or is still being written",
        ),
        _ => Error::new(Code::FS, describe_io_error(&e)),
    }
}

fn block_too_large() -> io::Error {
    let why = format!(
        "a block exceeds the limit of {} MiB per Avro block: unless the file is damaged, write it \
         with a smaller sync interval",
        BLOCK_BYTES_MAX >> 20
    );
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// A zigzag varint.
fn long(from: &mut impl Read) -> io::Result<i64> {
    let (mut x, mut byte) = (0u64, [0]);
    for shift in (0..64).step_by(7) {
        from.read_exact(&mut byte)?;
        x |= u64::from(byte[0] & 0x7f) << shift;
        if byte[0] & 0x80 == 0 {
            return Ok((x >> 1) as i64 ^ -((x & 1) as i64));
        }
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "a number of more than 64 bits"))
}
/// Length-prefixed bytes. Memory grows with the bytes read, not with the declared length.
fn bytes(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let n = u64::try_from(long(from)?).map_err(|_| {
        io::Error::new(io::ErrorKind::InvalidData, "a length is negative: the file is damaged")
    })?;
    if n > BLOCK_BYTES_MAX {
        return Err(block_too_large());
    }
    let mut out = Vec::new();
    if from.take(n).read_to_end(&mut out)? as u64 != n {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(out)
}

pub fn open(source: Source, options: &Options) -> Result<OpenedSource> {
    let mut from: Box<dyn BufRead + Send> =
        Box::new(BufReader::with_capacity(64 * 1024, source.content()));
    let (mut schema, mut codec, mut sync) = (String::new(), "null".to_owned(), [0; 16]);
    let mut header = || -> io::Result<()> {
        from.read_exact(&mut [0; 4])?;
        loop {
            let n = long(&mut from)?;
            if n == 0 {
                break;
            }
            if n < 0 {
                long(&mut from)?;
            }
            if n.saturating_abs() > ENTRIES_MAX {
                let why = format!("the Avro header exceeds the limit of {ENTRIES_MAX} entries");
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            for _ in 0..n.abs() {
                let (key, value) = (bytes(&mut from)?, bytes(&mut from)?);
                let value = || String::from_utf8_lossy(&value).into_owned();
                match &key[..] {
                    b"avro.schema" => schema = value(),
                    b"avro.codec" => codec = value(),
                    _ => {}
                }
            }
        }
        from.read_exact(&mut sync)
    };
    header().map_err(read_error)?;

    let mut fields = AvroBlocks::columns(&schema)?;
    fields.iter_mut().for_each(|f| objects_as_json(&mut f.ty));
    for (name, reported) in &options.types {
        let i = column(fields.iter().map(|f| f.name.as_str()), name)?;
        let DeclaredType::Type(ty) = reported else {
            return Err(Error::invalid_arg(format!(
                "column \"{name}\": spreadsheet day numbers are supported only in CSV and \
                 workbooks"
            )));
        };
        fields[i].ty = ty.clone();
    }

    let columns = fields.iter().map(|f| Column { field: f.clone(), date: false }).collect();
    let decoder = AvroBlocks::new(&schema, &fields)?;
    let found = if codec == "null" {
        Vec::new()
    } else {
        vec![Finding::sure("packed", codec.clone(), "file_format")]
    };
    let rows = AvroSource {
        from,
        codec,
        sync,
        schema,
        fields,
        decoder,
        records: 0,
        losses: Losses::default(),
        exact_times: None,
    };
    Ok(OpenedSource { columns, found, rows: Box::new(rows) })
}

/// Records and maps are json unless the option `type` declares them, as in all other files.
fn objects_as_json(ty: &mut Type) {
    match ty {
        Type::List(of) => objects_as_json(of),
        Type::Struct(_) | Type::Map(..) => *ty = Type::Json,
        _ => {}
    }
}

fn decompress(codec: &str, compressed: Vec<u8>) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    let mut all = |from: &mut dyn Read| from.take(BLOCK_BYTES_MAX + 1).read_to_end(&mut out);
    match codec {
        "null" => return Ok(compressed),
        "deflate" => all(&mut flate2::read::DeflateDecoder::new(&compressed[..]))?,
        "zstandard" => all(&mut zstd::stream::read::Decoder::new(&compressed[..])?)?,
        "bzip2" => all(&mut bzip2::read::BzDecoder::new(&compressed[..]))?,
        "xz" => all(&mut lzma_rust2::XzReader::new(&compressed[..], true))?,
        "snappy" => {
            // A check sum of four bytes follows.
            let body = compressed
                .len()
                .checked_sub(4)
                .map(|n| &compressed[..n])
                .ok_or(io::ErrorKind::UnexpectedEof)?;
            if snap::raw::decompress_len(body)? as u64 > BLOCK_BYTES_MAX {
                return Err(block_too_large());
            }
            return Ok(snap::raw::Decoder::new().decompress_vec(body)?);
        }
        other => {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                format!("the Avro codec \"{other}\" is not supported"),
            ));
        }
    };
    if out.len() as u64 > BLOCK_BYTES_MAX { Err(block_too_large()) } else { Ok(out) }
}

impl AvroSource {
    /// Records the digits that the timestamps of the first `rows` records of a block lack.
    fn observe_truncation(&mut self, block: &[u8], rows: usize) -> Result<()> {
        let names = self.decoder.truncated_timestamps();
        if names.is_empty() {
            return Ok(());
        }

        let fields: Vec<_> = names.iter().map(|name| Field::new(*name, Type::String)).collect();
        let mut decoder = match self.exact_times.take() {
            Some((decoder, decoded)) if decoded == fields => decoder,
            _ => AvroBlocks::new(&self.schema, &fields)?,
        };
        for (field, texts) in fields.iter().zip(decoder.decode(block, rows).columns) {
            if let Some(at) = self.fields.iter().position(|f| f.name == field.name) {
                self.losses.observe(&self.fields[at], at, &texts);
            }
        }
        self.exact_times = Some((decoder, fields));
        Ok(())
    }
}

impl RowSource for AvroSource {
    fn is_precise(&self, column: usize) -> bool {
        self.decoder.truncated_timestamps().contains(&self.fields[column].name.as_str())
    }
    fn losses(&mut self) -> Option<&mut Losses> {
        Some(&mut self.losses)
    }
    fn refine(&self, schema: &mut TopicSchema) {
        let format = Format::Avro { schema: self.schema.clone(), framed: false, schema_id: None };
        schema.value.iter_mut().zip(format.sql_types(&self.fields)).for_each(|(c, ty)| c.ty = ty);
    }
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.fields = columns.iter().map(|i| self.fields[*i].clone()).collect();
        self.decoder = AvroBlocks::new(&self.schema, &self.fields)?;
        Ok(())
    }
    /// A block is a batch: it cannot be read by parts, and its writer chose its size.
    fn next(
        &mut self,
        _: usize,
        reported: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        if self.from.fill_buf().map_err(read_error)?.is_empty() {
            return Ok(None);
        }
        let count = long(&mut self.from).map_err(read_error)?;
        let compressed = bytes(&mut self.from).map_err(read_error)?;
        let mut sync = [0; 16];
        self.from.read_exact(&mut sync).map_err(read_error)?;
        if sync != self.sync {
            return Err(corrupt(format_args!(
                "the block after record {} does not end with the sync marker",
                self.records
            )));
        }
        let block = decompress(&self.codec, compressed).map_err(read_error)?;
        let count = u32::try_from(count)
            .map_err(|_| corrupt("a block has an invalid record count"))?
            as usize;
        let decoded = self.decoder.decode(&block, count);
        self.observe_truncation(&block, decoded.rows)?;
        if let Some((row, why)) = decoded.bad {
            // Bytes after the last record count as one more.
            let left = (count - row).max(1);
            reported.record_bad_row(
                self.records + row as u64 + 1,
                "",
                if left == 1 {
                    why
                } else {
                    format!("{why}; the following {} records of its block are lost too", left - 1)
                },
            )?;
            reported.count += left as u64 - 1;
        }
        self.records += count as u64;
        Ok(Some((decoded.rows, decoded.columns)))
    }
}
