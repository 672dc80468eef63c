//! Opens and decompresses a path or a reader. Compression is detected by magic number, never by
//! name.
//!
//! A prefix is buffered for detection, and the rest is streamed. Parquet and zip need seeking, so a
//! reader of those is spooled to a temporary file.

use crate::progress::{CountingReader, Progress};
use flate2::bufread::GzDecoder;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};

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

/// An opened file, decompressed.
pub struct Source {
    pub name: String,
    /// None for a reader or a pipe, which cannot be opened again.
    pub path: Option<PathBuf>,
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
    pub fn file(name: String, path: &Path) -> Result<Source> {
        let cannot = |e: io::Error| {
            Error::new(Code::FS, format!("cannot read {name}: {}", describe_io_error(&e)))
        };
        let file = File::open(path).map_err(cannot)?;
        let about = file.metadata().map_err(cannot)?;
        if about.is_dir() {
            return Err(Error::new(
                Code::FS,
                format!("cannot read {name}: it is a folder; name its files, such as {name}/*.csv"),
            ));
        }
        let progress = Progress::of(about.is_file().then_some(about.len()));
        Source::new(
            name,
            about.is_file().then(|| path.to_owned()),
            Box::new(CountingReader { from: file, progress: progress.clone() }),
            progress,
        )
    }
    pub fn reader(name: &str, from: Box<dyn Read + Send>) -> Result<Source> {
        let progress = Progress::default();
        Source::new(
            name.to_owned(),
            None,
            Box::new(CountingReader { from, progress: progress.clone() }),
            progress,
        )
    }

    fn new(
        name: String,
        path: Option<PathBuf>,
        mut from: Box<dyn Read + Send>,
        progress: Progress,
    ) -> Result<Source> {
        let cannot = |e: io::Error| {
            Error::new(Code::FS, format!("cannot read {name}: {}", describe_io_error(&e)))
        };

        let mut magic = Vec::new();
        from.by_ref().take(8).read_to_end(&mut magic).map_err(cannot)?;
        let mut compression = Compression::of(&magic);
        let raw = Cursor::new(magic).chain(from);

        let (mut inner, mut archive_details) = (name.clone(), String::new());
        let from: Box<dyn Read + Send> = match compression {
            None => Box::new(raw),
            Some(Compression::Zip) => {
                let mut file = match &path {
                    Some(p) => File::open(p).map_err(cannot)?,
                    None => spool(raw).map_err(cannot)?,
                };
                if crate::zip::is_workbook(&file) {
                    compression = None;
                    file.rewind().map_err(cannot)?;
                    Box::new(file)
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
            name,
            path,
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
        match &self.path {
            Some(p) if self.compression.is_none() => File::open(p),
            _ => spool(self.content()),
        }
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

pub fn spool(mut from: impl Read) -> io::Result<File> {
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
