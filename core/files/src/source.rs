//! Opens and decompresses a file. Compression is detected by magic number, never by name.
//!
//! A prefix is buffered for detection, and the rest is streamed. Parquet and workbooks need
//! seeking, so a compressed one is unpacked to a temporary file.

use crate::progress::{CountingReader, Progress};
use flate2::bufread::GzDecoder;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_sys::ext::FileExt;

/// Content that the guesses are made from. Unit tests reach beyond it with small files.
pub const HEAD_BYTES: usize = if cfg!(test) { 64 << 10 } else { 8 << 20 };

/// The compression of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    Gzip,
    Zstd,
    Bzip2,
    Xz,
    Zip,
}
impl Compression {
    fn of(magic: &[u8]) -> Option<Compression> {
        const MAGIC: &[(&[u8], Compression)] = &[
            (&[0x1f, 0x8b], Compression::Gzip),
            (&[0x28, 0xb5, 0x2f, 0xfd], Compression::Zstd),
            (b"BZh", Compression::Bzip2),
            (&[0xfd, b'7', b'z', b'X', b'Z', 0], Compression::Xz),
            (b"PK\x03\x04", Compression::Zip),
        ];
        MAGIC.iter().find(|(m, _)| magic.starts_with(m)).map(|(_, p)| *p)
    }
    /// Decompresses a stream. A zip archive is not one.
    pub(crate) fn decoder(
        self,
        raw: impl Read + Send + 'static,
    ) -> io::Result<Box<dyn Read + Send>> {
        Ok(match self {
            Compression::Gzip => {
                Box::new(Gzip { member: Some(GzDecoder::new(BufReader::new(raw))) })
            }
            Compression::Zstd => Box::new(zstd::stream::read::Decoder::new(raw)?),
            Compression::Bzip2 => Box::new(bzip2::read::MultiBzDecoder::new(raw)),
            Compression::Xz => Box::new(lzma_rust2::XzReader::new(raw, true)),
            Compression::Zip => return Err(io::ErrorKind::Unsupported.into()),
        })
    }
    pub fn name(self) -> &'static str {
        match self {
            Compression::Gzip => "gzip",
            Compression::Zstd => "zstd",
            Compression::Bzip2 => "bzip2",
            Compression::Xz => "xz",
            Compression::Zip => "zip",
        }
    }
}

/// Where the bytes of an input are.
#[derive(Clone)]
pub enum Storage {
    File(PathBuf),
    Memory(Arc<[u8]>),
    Temporary(Arc<File>),
}

impl Storage {
    /// Its bytes from the first on, and their number.
    fn bytes(&self) -> io::Result<(Box<dyn Read + Send>, u64)> {
        let file = match self {
            Storage::Memory(bytes) => {
                return Ok((Box::new(Cursor::new(bytes.clone())), bytes.len() as u64));
            }
            Storage::File(path) => Arc::new(File::open(path)?),
            Storage::Temporary(file) => file.clone(),
        };
        let size = file.metadata()?.len();
        Ok((Box::new(FileCursor::new(file)), size))
    }

    fn file(&self) -> io::Result<File> {
        match self {
            Storage::File(path) => File::open(path),
            Storage::Memory(bytes) => spool(&bytes[..]),
            Storage::Temporary(file) => {
                let mut file = file.try_clone()?;
                file.rewind().map(|()| file)
            }
        }
    }
}

/// Reads a file from a position of its own.
pub struct FileCursor(Arc<File>, u64);

impl FileCursor {
    pub fn new(file: Arc<File>) -> FileCursor {
        FileCursor(file, 0)
    }
}

impl Read for FileCursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(buffer, self.1).inspect(|n| self.1 += *n as u64)
    }
}

/// An opened file, decompressed.
pub struct Source {
    pub name: String,
    pub storage: Storage,
    /// The first bytes of its content, all of them if `whole`.
    pub head: Vec<u8>,
    pub whole: bool,
    pub compression: Option<Compression>,
    /// Further details of the compression or archive.
    pub archive_details: String,
    /// The lowercase extension after removing the compression suffix.
    pub extension: String,
    pub progress: Progress,
    rest: Rest,
}

impl Source {
    pub fn open(name: &str, storage: &Storage) -> Result<Source> {
        let cannot = |e: io::Error| cannot_read(name, &e);
        if matches!(storage, Storage::File(path) if path.is_dir()) {
            return Err(Error::new(
                Code::FS,
                format!("cannot read {name}: it is a folder; name its files, such as {name}/*.csv"),
            ));
        }
        let (from, size) = storage.bytes().map_err(cannot)?;
        let progress = Progress::of(Some(size));
        let mut from = CountingReader { from, progress: progress.clone() };

        let mut magic = Vec::new();
        from.by_ref().take(8).read_to_end(&mut magic).map_err(cannot)?;
        let mut compression = Compression::of(&magic);
        let raw = Cursor::new(magic).chain(from);

        let (mut inner, mut archive_details) = (name.to_owned(), String::new());
        let from: Box<dyn Read + Send> = match compression {
            None => Box::new(raw),
            Some(Compression::Zip) => {
                let file = storage.file().map_err(cannot)?;
                if crate::zip::is_workbook(&file) {
                    compression = None;
                    Box::new(raw)
                } else {
                    let (one, beside, from) = crate::zip::open_single_table(file, progress.clone())
                        .map_err(|e| Error::new(Code::FS, format!("cannot read {name}: {e}")))?;
                    if !beside.is_empty() {
                        archive_details = format!(", {one}; not read: {beside}");
                    }
                    inner = one;
                    from
                }
            }
            Some(stream) => stream.decoder(raw).map_err(cannot)?,
        };

        let mut rest = Rest { from, failed: None };
        let mut head = Vec::new();
        // The error is reported after the rows that precede it.
        if let Err(e) = rest.from.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head) {
            rest.fail(e);
        }
        let whole = head.len() < HEAD_BYTES;
        Ok(Source {
            name: name.to_owned(),
            storage: storage.clone(),
            head,
            whole,
            compression,
            archive_details,
            extension: extension(&inner, compression),
            progress,
            rest,
        })
    }

    /// Whether the content is still a zip archive: any other than a workbook was unpacked.
    pub fn is_workbook(&self) -> bool {
        Compression::of(&self.head) == Some(Compression::Zip)
    }

    /// All of its content, from the first byte on.
    pub fn content(self) -> Content {
        Cursor::new(self.head).chain(self.rest)
    }

    /// A file that can be read in any order: the file itself, or a temporary one with its content.
    pub fn seekable(self) -> io::Result<File> {
        if self.compression.is_none() { self.storage.file() } else { spool(self.content()) }
    }
}

/// The members of a gzip file. Trailing zero padding is skipped.
struct Gzip<R> {
    member: Option<GzDecoder<BufReader<R>>>,
}
impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.member {
            let n = member.read(out)?;
            if n > 0 || out.is_empty() {
                return Ok(n);
            }
            let mut rest = self.member.take().expect("it was read just now").into_inner();
            let next = loop {
                let bytes = rest.fill_buf()?;
                let (zeros, next) = (
                    bytes.iter().take_while(|b| **b == 0).count(),
                    bytes.iter().find(|b| **b != 0).copied(),
                );
                rest.consume(zeros);
                if zeros == 0 || next.is_some() {
                    break next;
                }
            };
            match next {
                None => {}
                Some(0x1f) => self.member = Some(GzDecoder::new(rest)),
                Some(_) => {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        "the gzip data is followed by other data",
                    ));
                }
            }
        }
        Ok(0)
    }
}

pub type Content = io::Chain<Cursor<Vec<u8>>, Rest>;

/// The input after the head.
pub struct Rest {
    from: Box<dyn Read + Send>,
    /// A sticky error, since a decompressor may never reach end of input after one.
    failed: Option<(io::ErrorKind, String)>,
}
impl Rest {
    fn fail(&mut self, e: io::Error) {
        self.failed = Some((e.kind(), e.to_string()));
    }
}
impl Read for Rest {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.failed.is_none() {
            match self.from.read(out) {
                Err(e) if e.kind() != io::ErrorKind::Interrupted => self.fail(e),
                read => return read,
            }
        }
        let (kind, text) = self.failed.as_ref().expect("it failed");
        Err(io::Error::new(*kind, text.clone()))
    }
}

fn spool(mut from: impl Read) -> io::Result<File> {
    let mut file = tempfile::tempfile()?;
    io::copy(&mut from, &mut file)?;
    file.seek(SeekFrom::Start(0))?;
    Ok(file)
}

fn extension(name: &str, packing: Option<Compression>) -> String {
    let lower = name.to_lowercase();
    let mut stem = lower.as_str();
    if packing.is_some() {
        stem = [".gz", ".gzip", ".zst", ".zstd", ".bz2", ".xz", ".zip"]
            .iter()
            .find_map(|e| stem.strip_suffix(e))
            .unwrap_or(stem);
    }
    stem.rsplit_once('.').map_or_default(|(_, e)| e.to_owned())
}

pub fn cannot_read(name: &str, cause: &io::Error) -> Error {
    Error::new(Code::FS, format!("cannot read {name}: {}", describe_io_error(cause)))
}

pub fn describe_io_error(e: &io::Error) -> String {
    match e.kind() {
        io::ErrorKind::NotFound => "there is no such file".to_owned(),
        io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        io::ErrorKind::UnexpectedEof => {
            "the compressed data is incomplete: the file was cut off, or is still being written"
                .to_owned()
        }
        _ => e.to_string(),
    }
}
