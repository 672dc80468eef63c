//! Writes a file atomically, compressed according to its extension. Readers see the old file until
//! the new one is complete, and an aborted write leaves nothing behind.

use crate::source::describe_io_error;
use flate2::write::GzEncoder;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};

/// The extensions for which [`Writer`] compresses a file.
pub const ENDINGS: [&str; 2] = ["gz", "zst"];

enum Sink {
    Plain(BufWriter<File>),
    Gzip(GzEncoder<BufWriter<File>>),
    Zstd(zstd::Encoder<'static, BufWriter<File>>),
}

pub struct Writer {
    /// None once it is finished.
    sink: Option<Sink>,
    name: String,
    /// The temporary and final paths. None if the target is not a regular file, such as a pipe.
    pending_rename: Option<(PathBuf, PathBuf)>,
}

impl Writer {
    pub fn create(path: &Path) -> Result<Writer> {
        let name = path.display().to_string();
        let cannot = |e: io::Error| {
            Error::new(Code::FS, format!("cannot write {name}: {}", describe_io_error(&e)))
        };
        // Preserve a symlink by writing to its target.
        let path = fs::canonicalize(path).unwrap_or_else(|_| wellhead_base::paths::resolve(path));
        let special = fs::metadata(&path).is_ok_and(|m| !m.is_file());
        let (file, pending_rename) = if special {
            (OpenOptions::new().write(true).open(&path).map_err(cannot)?, None)
        } else {
            let last = path.file_name().map_or_default(|n| n.to_string_lossy().into_owned());
            let part = path.with_file_name(format!(".{last}.{}.part", std::process::id()));
            (File::create(&part).map_err(cannot)?, Some((part, path.clone())))
        };
        let to = BufWriter::with_capacity(1 << 18, file);
        let ending = path.extension().map_or_default(|e| e.to_string_lossy().to_ascii_lowercase());
        let sink = match ending.as_str() {
            "gz" => Sink::Gzip(GzEncoder::new(to, flate2::Compression::default())),
            "zst" => Sink::Zstd(zstd::Encoder::new(to, 0).map_err(cannot)?),
            _ => Sink::Plain(to),
        };
        Ok(Writer { sink: Some(sink), name, pending_rename })
    }
    fn write_error(&self, e: &io::Error) -> Error {
        Error::new(Code::FS, format!("cannot write {}: {}", self.name, describe_io_error(e)))
    }
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let written = match &mut self.sink {
            Some(Sink::Plain(w)) => w.write_all(bytes),
            Some(Sink::Gzip(w)) => w.write_all(bytes),
            Some(Sink::Zstd(w)) => w.write_all(bytes),
            None => Ok(()),
        };
        written.map_err(|e| self.write_error(&e))
    }
    /// Completes the file and renames it into place.
    pub fn finish(mut self) -> Result<()> {
        let ended = match self.sink.take() {
            Some(Sink::Plain(mut w)) => w.flush(),
            Some(Sink::Gzip(w)) => w.finish().and_then(|mut w| w.flush()),
            Some(Sink::Zstd(w)) => w.finish().and_then(|mut w| w.flush()),
            None => Ok(()),
        };
        ended.map_err(|e| self.write_error(&e))?;
        if let Some((part, path)) = &self.pending_rename {
            fs::rename(part, path).map_err(|e| self.write_error(&e))?;
        }
        self.pending_rename = None;
        Ok(())
    }
}
impl Drop for Writer {
    fn drop(&mut self) {
        if let Some((part, _)) = &self.pending_rename {
            let _ = fs::remove_file(part);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_replaced_atomically() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("a.csv");
        fs::write(&path, "old").expect("a file");
        let mut w = Writer::create(&path).expect("a writer");
        w.write(b"new").expect("written");
        assert_eq!(fs::read(&path).expect("a file"), b"old");
        drop(w);
        assert_eq!(fs::read_dir(dir.path()).expect("a folder").count(), 1, "nothing is left of it");
        let mut w = Writer::create(&path).expect("a writer");
        w.write(b"new").expect("written");
        w.finish().expect("finished");
        assert_eq!(fs::read(&path).expect("a file"), b"new");
        assert!(
            Writer::create(&dir.path().join("none/a.csv"))
                .err()
                .expect("no folder")
                .message()
                .contains("none/a.csv")
        );
    }
}
