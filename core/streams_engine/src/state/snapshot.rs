//! Local snapshots of state stores, which shorten the changelog replay at a restart.
//!
//! Layout (big-endian): "WHSNAP01"; u32 length and JSON of the header; entries of u32 key length,
//! u32 value length, key, value; u32 0xffffffff; u64 number of entries; u32 CRC-32C of all
//! preceding bytes. Files are replaced by atomic rename, and corrupt files are ignored.
//!
//! A snapshot is written periodically and at shutdown. That pauses processing, so large ones are
//! written less often, to take at most 5 % of the time.

use crate::state::spill::{DiskGuard, DiskWrite};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};
use wellhead_sys::ext::OpenOptionsExt;

const MAGIC: &[u8; 8] = b"WHSNAP01";
const END: u32 = u32::MAX;
const BUFFER_BYTES: usize = 64 << 10;

/// Identifies a snapshot's changelog partition and position. Topic, id and partition must match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub topic: String,
    /// Detects a recreated changelog topic.
    pub topic_id: String,
    pub partition: i32,
    /// The snapshot includes all changelog records below this offset.
    pub offset: i64,
    /// The store's stream time.
    pub time: Option<i64>,
    /// The wall clock before any later commit began. Earlier releases recorded none.
    #[serde(default)]
    pub current_ms: Option<i64>,
}

pub fn path(dir: &Path, application: &str, store: &str, partition: i32) -> PathBuf {
    own_path(&application_dir(dir, application), &format!("{store}-{partition}.snapshot"))
}

/// The application's folder in `state.dir`.
pub fn application_dir(dir: &Path, application: &str) -> PathBuf {
    own_path(dir, application)
}

fn own_path(dir: &Path, name: &str) -> PathBuf {
    let is_listed = |name: &str| {
        fs::read_dir(dir).into_iter().flatten().flatten().any(|e| e.file_name() == name)
    };
    dir.join(own_name(name, |name| dir.join(name).exists(), is_listed))
}

/// `name`, or a tagged form of it if a file system that ignores case has it in another spelling.
fn own_name(name: &str, exists: impl Fn(&str) -> bool, is_listed: impl Fn(&str) -> bool) -> String {
    let tagged = format!("{:08x}~{name}", wellhead_record::crc32c(name.as_bytes()));
    // Both spellings exist only where case is ignored, which spares others the listing.
    let is_taken = || exists(&name.to_ascii_uppercase()) && exists(name) && !is_listed(name);
    if exists(&tagged) || is_taken() { tagged } else { name.to_owned() }
}

/// Whether the application has any snapshot in this directory.
pub fn exists(dir: &Path, application: &str) -> bool {
    let mut files = fs::read_dir(application_dir(dir, application)).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "snapshot"))
}

fn io(what: &Path, e: std::io::Error) -> Error {
    Error::new(Code::FS, format!("{}: {e}", what.display()))
}

/// Writes the entries that `scan` visits.
pub fn write(
    path: &Path,
    header: &Header,
    scan: impl FnOnce(&mut dyn FnMut(&[u8], &[u8])) -> Result<()>,
) -> Result<()> {
    let dir = path.parent().expect("a snapshot path has a parent directory");
    fs::create_dir_all(dir).map_err(|e| io(dir, e))?;
    let temporary = path.with_extension("writing");
    // The state has the topics' contents, so it is as private as a data directory.
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary);
    let file = file.map_err(|e| io(&temporary, e))?;
    let mut out = ChecksumWriter {
        out: BufWriter::with_capacity(BUFFER_BYTES, file),
        digest: wellhead_record::Crc32c::new(),
        failed: None,
    };

    let head = serde_json::to_vec(header).expect("a header is plain data");
    out.put(MAGIC);
    out.put(&(head.len() as u32).to_be_bytes());
    out.put(&head);
    let mut count = 0u64;
    let scanned = scan(&mut |k, v| {
        out.put(&(k.len() as u32).to_be_bytes());
        out.put(&(v.len() as u32).to_be_bytes());
        out.put(k);
        out.put(v);
        count += 1;
    });

    out.put(&END.to_be_bytes());
    out.put(&count.to_be_bytes());
    let crc = out.digest.finish();
    out.put(&crc.to_be_bytes());

    let synced =
        out.failed.map_or_else(|| out.out.flush().and_then(|()| out.out.get_ref().sync_all()), Err);
    // A partial file would keep a full disk full.
    scanned
        .and(synced.map_err(|e| io(&temporary, e)))
        .inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    fs::rename(&temporary, path).map_err(|e| io(path, e))?;
    File::open(dir).and_then(|d| d.sync_all()).map_err(|e| io(dir, e))
}

type OnEntry<'a> = dyn FnMut(&[u8], &[u8]) + 'a;

/// Passes on the entries of `scan` until the guard refuses one.
pub fn scan_admitted(
    guard: Option<&dyn DiskGuard>,
    each: &mut OnEntry<'_>,
    scan: &mut dyn FnMut(&mut OnEntry<'_>) -> Result<()>,
) -> Result<()> {
    let Some(guard) = guard else { return scan(each) };
    let mut admitted = Ok(());
    scan(&mut |key, value| {
        if admitted.is_ok() {
            let bytes = 2 * size_of::<u32>() + key.len() + value.len();
            admitted = guard.admit(DiskWrite::Snapshot, bytes as u64).map(|()| each(key, value));
        }
    })?;
    admitted
}

struct ChecksumWriter {
    out: BufWriter<File>,
    digest: wellhead_record::Crc32c,
    failed: Option<std::io::Error>,
}
impl ChecksumWriter {
    fn put(&mut self, bytes: &[u8]) {
        if self.failed.is_none() {
            self.digest.update(bytes);
            self.failed = self.out.write_all(bytes).err();
        }
    }
}

/// A snapshot with a verified checksum. It is streamed, because it may be larger than memory.
pub struct Snapshot {
    pub header: Header,
    file: BufReader<File>,
}

/// Returns None if the file does not exist, and an error if it is unusable.
pub fn read(path: &Path) -> Result<Option<Snapshot>> {
    match File::open(path).and_then(Snapshot::verify) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(|e| io(path, e)),
    }
}

impl Snapshot {
    fn verify(file: File) -> std::io::Result<Snapshot> {
        let body_bytes = file.metadata()?.len().saturating_sub(4);
        let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
        let (mut body, mut digest) =
            (file.by_ref().take(body_bytes), wellhead_record::Crc32c::new());
        while let block @ [_, ..] = body.fill_buf()? {
            digest.update(block);
            let len = block.len();
            body.consume(len);
        }
        if read_u32(&mut file)? != digest.finish() {
            return Err(std::io::Error::other("checksum mismatch"));
        }
        file.rewind()?;
        let mut bytes = Vec::new();
        read_bytes(&mut file, MAGIC.len(), &mut bytes)?;
        if bytes != MAGIC {
            return Err(std::io::Error::other("unsupported snapshot format"));
        }
        let len = read_u32(&mut file)?;
        read_bytes(&mut file, len as usize, &mut bytes)?;
        Ok(Snapshot { header: serde_json::from_slice(&bytes)?, file })
    }

    /// Visits every entry and returns their number.
    pub fn entries(&mut self, mut each: impl FnMut(&[u8], &[u8]) -> Result<()>) -> Result<u64> {
        let damaged = |e| Error::new(Code::BAD_MSG, format!("cannot read an entry: {e}"));
        let (mut entry, mut n) = (Vec::new(), 0u64);
        loop {
            let key_len = read_u32(&mut self.file).map_err(damaged)?;
            if key_len == END {
                return Ok(n);
            }
            let len = key_len as usize + read_u32(&mut self.file).map_err(damaged)? as usize;
            read_bytes(&mut self.file, len, &mut entry).map_err(damaged)?;
            let (key, value) = entry.split_at(key_len as usize);
            each(key, value)?;
            n += 1;
        }
    }
}

fn read_u32(from: &mut impl Read) -> std::io::Result<u32> {
    let mut bytes = [0; 4];
    from.read_exact(&mut bytes).map(|()| u32::from_be_bytes(bytes))
}

/// Grows `out` with the data, so that a wrong length allocates nothing large.
fn read_bytes(from: &mut impl Read, len: usize, out: &mut Vec<u8>) -> std::io::Result<()> {
    out.clear();
    while out.len() < len {
        let start = out.len();
        out.resize(len.min(start + BUFFER_BYTES), 0);
        from.read_exact(&mut out[start..])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> Header {
        Header {
            topic: "a-s-changelog".into(),
            topic_id: "x".into(),
            partition: 3,
            offset: 42,
            time: Some(7),
            current_ms: Some(9),
        }
    }

    #[test]
    fn names_that_differ_only_in_case_get_their_own_files() {
        let choose = |name: &str, files: &[&str]| {
            let exists = |name: &str| files.iter().any(|file| file.eq_ignore_ascii_case(name));
            own_name(name, exists, |name| files.contains(&name))
        };
        assert_eq!([choose("Shop", &[]), choose("Shop", &["Shop"])], ["Shop"; 2]);
        let twin = choose("shop", &["Shop"]);
        assert!(twin.ends_with("~shop") && !twin.eq_ignore_ascii_case(&choose("SHOP", &["Shop"])));
        assert_eq!(choose("shop", &[&twin]), twin, "it keeps its files when `Shop` is gone");
        assert_eq!(own_name("shop", |name| name == "SHOP", |name| name == "SHOP"), "shop");
    }

    #[test]
    fn round_trips_and_detects_any_flipped_bit() {
        let dir = tempfile::tempdir().expect("a folder");
        let p = path(dir.path(), "a", "s", 3);
        assert!(read(&p).expect("no file is no error").is_none());
        let all = [(&b"k1"[..], &b"v1"[..]), (b"", b""), (b"k3", &[0xff; 300])];
        write(&p, &header(), |each| {
            all.iter().for_each(|(k, v)| each(k, v));
            Ok(())
        })
        .expect("it is written");
        // A scan that fails leaves the previous snapshot.
        assert!(write(&p, &header(), |_| Err(Error::new(Code::FS, "unreadable"))).is_err());
        let mut s = read(&p).expect("it is whole").expect("it is there");
        assert_eq!(s.header, header());
        let mut got = Vec::new();
        let n = s.entries(|k, v| {
            got.push((k.to_vec(), v.to_vec()));
            Ok(())
        });
        assert_eq!(n.expect("entries"), 3);
        assert!(got.iter().zip(&all).all(|(g, a)| g.0 == a.0 && g.1 == a.1));
        let whole = fs::read(&p).expect("the file");
        for at in 0..whole.len() {
            let mut bad = whole.clone();
            bad[at] ^= 1;
            fs::write(&p, &bad).expect("a damaged file");
            assert!(read(&p).is_err(), "byte {at}");
            fs::write(&p, &whole[..at]).expect("a short file");
            assert!(read(&p).is_err(), "cut at {at}");
        }
    }
}
