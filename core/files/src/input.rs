//! An input that can be read several times: to infer its types, to check it, and to load it.
//!
//! A pipe or a stream of Arrow batches can be read only once, so it is first read to its end. A
//! small one stays in memory, and a large one goes to a temporary file without a name.

use crate::arrow;
use crate::batch::decoded_bytes;
use crate::read_options::ReadOptions;
use crate::reader::Reader;
use crate::sample::{Stop, cancelled};
use crate::source::{FileCursor, HEAD_BYTES, Source, Storage, cannot_read};
use arrow_array::RecordBatch;
use arrow_ipc::reader::StreamReader;
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{ArrowError, Schema};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;
use wellhead_base::paths::WorkingDir;
use wellhead_base::{Error, Result};

/// The batches that follow this many bytes of a table go to a temporary file.
const TABLE_MEMORY_BYTES: usize = if cfg!(test) { 1 << 10 } else { 256 << 20 };

/// A file, or the stored content of a pipe or a table.
#[derive(Clone)]
pub struct Input {
    name: String,
    content: Content,
}

#[derive(Clone)]
enum Content {
    Bytes(Storage),
    Table { schema: Schema, head: Vec<RecordBatch>, rest: Option<Arc<File>> },
}

impl Input {
    /// A path that was given in `dir`. Messages name it as it was given.
    pub fn path(dir: &WorkingDir, path: &Path, options: &ReadOptions) -> Result<Input> {
        let (name, path) = (path.display().to_string(), dir.resolve(path));
        if std::fs::metadata(&path).is_ok_and(|about| !about.is_file() && !about.is_dir()) {
            let pipe = File::open(&path).map_err(|e| cannot_read(&name, &e))?;
            return Input::pipe(&name, pipe, options);
        }
        Ok(Input { name, content: Content::Bytes(Storage::File(path)) })
    }

    pub fn pipe(name: &str, mut from: impl Read, options: &ReadOptions) -> Result<Input> {
        let storage = store_bytes(&mut from, &options.sampling.stop);
        let storage = storage.map_err(|e| cannot_read(name, &e))?;
        Input::stored(name, Content::Bytes(storage), options)
    }

    pub fn table(
        name: &str,
        schema: &Schema,
        batches: arrow::Table,
        options: &ReadOptions,
    ) -> Result<Input> {
        let content = store_table(schema, batches, &options.sampling.stop)
            .map_err(|e| Error::invalid_arg(format!("cannot read {name}: {e}")))?;
        Input::stored(name, content, options)
    }

    /// A stop has cut the content short.
    fn stored(name: &str, content: Content, options: &ReadOptions) -> Result<Input> {
        if options.sampling.stop.is_requested() {
            return Err(cancelled(name));
        }
        Ok(Input { name: name.to_owned(), content })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// None for a pipe or a table.
    pub fn file(&self) -> Option<&Path> {
        match &self.content {
            Content::Bytes(Storage::File(path)) => Some(path),
            _ => None,
        }
    }

    /// The size and the modification time of a file.
    pub(crate) fn version(&self) -> Option<(u64, SystemTime)> {
        let about = std::fs::metadata(self.file()?).ok()?;
        Some((about.len(), about.modified().ok()?))
    }

    pub fn open(&self, options: &ReadOptions) -> Result<Reader> {
        match &self.content {
            Content::Bytes(storage) => {
                let version = self.version();
                let reader = Reader::of(Source::open(&self.name, storage)?, options)?;
                Ok(reader.watching(self, version))
            }
            Content::Table { schema, head, rest } => {
                let rest = rest.clone().map(|file| {
                    StreamReader::try_new_buffered(FileCursor::new(file), None)
                        .map_err(|e| Error::invalid_arg(format!("cannot read {}: {e}", self.name)))
                });
                let rest = rest.transpose()?.into_iter().flatten();
                let batches = Box::new(head.clone().into_iter().map(Ok).chain(rest));
                Reader::from_table(&self.name, schema, batches, options)
            }
        }
    }
}

fn store_bytes(from: &mut dyn Read, stop: &Stop) -> io::Result<Storage> {
    let mut next = |part: &mut Vec<u8>| {
        part.clear();
        (&mut *from).take(HEAD_BYTES as u64).read_to_end(part)
    };
    let mut part = Vec::new();
    if next(&mut part)? < HEAD_BYTES {
        return Ok(Storage::Memory(part.into()));
    }
    let mut file = tempfile::tempfile().map_err(|e| cannot_store(&e))?;
    while !part.is_empty() && !stop.is_requested() {
        file.write_all(&part).map_err(|e| cannot_store(&e))?;
        next(&mut part)?;
    }
    Ok(Storage::Temporary(Arc::new(file)))
}

fn store_table(schema: &Schema, batches: arrow::Table, stop: &Stop) -> Result<Content, ArrowError> {
    let (mut head, mut head_bytes, mut rest) = (Vec::new(), 0, None);
    for batch in batches.take_while(|_| !stop.is_requested()) {
        let batch = batch?;
        if head_bytes < TABLE_MEMORY_BYTES {
            head_bytes += decoded_bytes(batch.columns());
            head.push(batch);
            continue;
        }
        let writer = match &mut rest {
            Some(writer) => writer,
            none => {
                let file = tempfile::tempfile().map_err(|e| cannot_store(&e))?;
                none.insert(StreamWriter::try_new(file, schema)?)
            }
        };
        writer.write(&batch).map_err(|e| cannot_store(&e))?;
    }
    let rest = rest.map(StreamWriter::into_inner).transpose()?.map(Arc::new);
    Ok(Content::Table { schema: schema.clone(), head, rest })
}

fn cannot_store(cause: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!(
        "its temporary copy cannot be written to {}: {cause}. Set TMPDIR to a folder with more \
         space",
        std::env::temp_dir().display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::cast::AsArray;
    use arrow_array::types::Int64Type;
    use arrow_array::{ArrayRef, Int64Array};

    fn numbers(input: &Input) -> Vec<i64> {
        let batches = input.open(&ReadOptions::default()).unwrap().map(Result::unwrap);
        batches.flat_map(|b| b.column(0).as_primitive::<Int64Type>().values().to_vec()).collect()
    }

    #[test]
    fn inputs_beyond_memory_can_be_read_twice() {
        let (all, options) = ((0..30_000).collect::<Vec<i64>>(), ReadOptions::default());
        let text: Vec<String> = all.iter().map(|n| format!("{n}\n")).collect();
        let pipe = Input::pipe("a.csv", text.concat().as_bytes(), &options).unwrap();
        assert!(matches!(pipe.content, Content::Bytes(Storage::Temporary(_))));

        let batch = |part: &[i64]| {
            let column = Arc::new(Int64Array::from(part.to_vec())) as ArrayRef;
            RecordBatch::try_from_iter([("n", column)])
        };
        let batches: Vec<_> = all.chunks(10_000).map(batch).collect();
        let schema = batches[0].as_ref().unwrap().schema();
        let table = Input::table("t", &schema, Box::new(batches.into_iter()), &options).unwrap();
        assert!(matches!(table.content, Content::Table { rest: Some(_), .. }));

        for input in [&pipe, &pipe, &table, &table] {
            assert_eq!(numbers(input), all);
        }
    }
}
