//! An unlinked file that is never synced, divided into extents of one size.
//!
//! All tables and queues share the extents, each of which costs 4 bytes of memory. A block's
//! CRC-32C covers its place as well as its contents.

use super::block::BlockCache;
use crate::state::spill::DiskBudget;
#[cfg(any(test, feature = "test-util"))]
use crate::state::spill::{FAULT, Fault};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use wellhead_record::crc32c;
use wellhead_sys::ext::{FileExt, OpenOptionsExt};

const EXTENT_BYTES: u64 = 32 << 10;
const BUFFER_BYTES: usize = 16 << 10;
const CHECKSUM_BYTES: usize = 4;

#[cfg(test)]
thread_local! {
    /// The bytes that this thread has read and written.
    pub(crate) static IO_BYTES: [std::cell::Cell<usize>; 2] = Default::default();
}

pub struct ExtentFile {
    file: File,
    budget: DiskBudget,
    extents: Mutex<Extents>,
    last_chain: AtomicU64,
    pub(super) index_blocks: Mutex<BlockCache>,
    /// A cache of their own, so that scattered reads do not displace the index.
    pub(super) data_blocks: Mutex<BlockCache>,
    /// The memory that is left for the runs' filters.
    pub(super) filter_bytes: Arc<AtomicUsize>,
}

#[derive(Default)]
struct Extents {
    count: u32,
    free: Vec<u32>,
}

impl ExtentFile {
    /// Its runs have no filters, which only `LsmSnapshot::get` uses.
    pub fn create(dir: &Path, cache_bytes: usize) -> io::Result<Arc<ExtentFile>> {
        ExtentFile::with_budget(dir, cache_bytes, 0, DiskBudget::default())
    }

    pub(crate) fn with_budget(
        dir: &Path,
        cache_bytes: usize,
        filter_bytes: usize,
        budget: DiskBudget,
    ) -> io::Result<Arc<ExtentFile>> {
        fs::create_dir_all(dir)?;
        Ok(Arc::new(ExtentFile {
            file: unlinked_file(dir)?,
            budget,
            extents: Mutex::default(),
            last_chain: AtomicU64::new(0),
            index_blocks: Mutex::new(BlockCache::new(cache_bytes / 6 * 5)),
            data_blocks: Mutex::new(BlockCache::new(cache_bytes / 6)),
            filter_bytes: Arc::new(filter_bytes.into()),
        }))
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> u64 {
        u64::from(self.extents.lock().count) * EXTENT_BYTES
    }

    fn allocate(&self) -> io::Result<u32> {
        let mut extents = self.extents.lock();
        if let Some(free) = extents.free.pop() {
            return Ok(free);
        }
        let len = u64::from(extents.count) * EXTENT_BYTES;
        self.budget.check_growth(len, EXTENT_BYTES).map_err(io::Error::other)?;
        extents.count = extents.count.checked_add(1).ok_or(ErrorKind::StorageFull)?;
        Ok(extents.count - 1)
    }
}

/// An append-only stream of frames, each with a CRC-32C. Dropping it frees its extents.
pub(crate) struct ExtentChain {
    pub(super) file: Arc<ExtentFile>,
    pub(super) id: u64,
    extents: VecDeque<u32>,
    /// How many extents were freed at the front.
    released: u64,
    end: u64,
    /// The bytes before `end` that `buffer` has not written yet.
    buffered: Vec<u8>,
}

impl ExtentChain {
    pub fn new(file: &Arc<ExtentFile>) -> ExtentChain {
        let id = file.last_chain.fetch_add(1, Relaxed);
        let (extents, released, end, buffered) = Default::default();
        ExtentChain { file: file.clone(), id, extents, released, end, buffered }
    }

    pub fn end(&self) -> u64 {
        self.end
    }

    /// Returns the frame's position.
    pub fn append(&mut self, payload: &[u8]) -> io::Result<Range<u64>> {
        let frame = self.buffer(payload)?;
        self.flush().map(|()| frame)
    }

    /// Like `append`, but the frame can be read only after a `flush`.
    pub(super) fn buffer(&mut self, payload: &[u8]) -> io::Result<Range<u64>> {
        let (start, checksum) = (self.end, self.checksum(self.end, payload));
        // No copy of a large frame.
        let (head, tail) = payload.split_at(payload.len().saturating_sub(BUFFER_BYTES / 2));
        if !head.is_empty() || self.buffered.len() + tail.len() + CHECKSUM_BYTES > BUFFER_BYTES {
            self.flush()?;
            self.write(self.end, head)?;
        }
        if !self.buffered.is_empty() {
            self.buffered.reserve_exact(BUFFER_BYTES - self.buffered.len());
        }
        self.buffered.reserve_exact(tail.len() + CHECKSUM_BYTES);
        self.buffered.extend_from_slice(tail);
        self.buffered.extend_from_slice(&checksum);
        self.end += (payload.len() + CHECKSUM_BYTES) as u64;
        Ok(start..self.end)
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        let bytes = std::mem::take(&mut self.buffered);
        self.write(self.end - bytes.len() as u64, &bytes)
    }

    /// Damage is reported as `InvalidData`.
    pub fn read(&self, frame: Range<u64>) -> io::Result<Vec<u8>> {
        let (mut bytes, mut done) = (vec![0; (frame.end - frame.start) as usize], 0);
        while done < bytes.len() {
            let (offset, len) = self.locate(frame.start + done as u64, bytes.len() - done);
            self.file.file.read_exact_at(&mut bytes[done..done + len], offset)?;
            done += len;
        }
        #[cfg(test)]
        IO_BYTES.with(|[read, _]| read.set(read.get() + done));
        #[cfg(any(test, feature = "test-util"))]
        if Fault::BitFlip.strikes() {
            FAULT.set(None);
            bytes[0] ^= 1;
        }
        let (payload, checksum) = bytes.split_at(done - CHECKSUM_BYTES);
        if self.checksum(frame.start, payload) != checksum {
            let text = format!("checksum mismatch at offset {}", self.locate(frame.start, 0).0);
            return Err(io::Error::new(ErrorKind::InvalidData, text));
        }
        bytes.truncate(done - CHECKSUM_BYTES);
        Ok(bytes)
    }

    /// Frees the extents that end at or before this position.
    pub fn release_before(&mut self, position: u64) {
        let count = (position / EXTENT_BYTES - self.released).min(self.extents.len() as u64);
        self.file.extents.lock().free.extend(self.extents.drain(..count as usize).rev());
        self.released += count;
    }

    /// It covers the frame's place, because a lost write leaves a valid frame of another chain.
    fn checksum(&self, start: u64, payload: &[u8]) -> [u8; CHECKSUM_BYTES] {
        let place = [self.id, start].map(u64::to_be_bytes);
        (crc32c(payload) ^ crc32c(place.as_flattened())).to_be_bytes()
    }

    fn write(&mut self, mut position: u64, mut bytes: &[u8]) -> io::Result<()> {
        #[cfg(any(test, feature = "test-util"))]
        if Fault::DiskFull.strikes() {
            return Err(ErrorKind::StorageFull.into());
        }
        #[cfg(test)]
        IO_BYTES.with(|[_, written]| written.set(written.get() + bytes.len()));
        while !bytes.is_empty() {
            if position.is_multiple_of(EXTENT_BYTES) {
                self.extents.push_back(self.file.allocate()?);
            }
            let (offset, len) = self.locate(position, bytes.len());
            let part = &bytes[..len];
            #[cfg(any(test, feature = "test-util"))]
            let part = if Fault::LostWrites.strikes() { &[] } else { part };
            self.file.file.write_all_at(part, offset)?;
            (bytes, position) = (&bytes[len..], position + len as u64);
        }
        Ok(())
    }

    /// The file offset of a position, and how many of `len` bytes are contiguous from there.
    fn locate(&self, position: u64, len: usize) -> (u64, usize) {
        let extent = self.extents[(position / EXTENT_BYTES - self.released) as usize];
        let within = position % EXTENT_BYTES;
        (u64::from(extent) * EXTENT_BYTES + within, len.min((EXTENT_BYTES - within) as usize))
    }
}

impl Drop for ExtentChain {
    fn drop(&mut self) {
        self.release_before(u64::MAX);
    }
}

fn unlinked_file(dir: &Path) -> io::Result<File> {
    let mut attempt = 0u64;
    loop {
        let path = dir.join(format!("{attempt}.spill"));
        match File::options().read(true).write(true).create_new(true).mode(0o600).open(&path) {
            Ok(file) => return fs::remove_file(path).map(|()| file),
            Err(e) if e.kind() == ErrorKind::AlreadyExists => attempt += 1,
            Err(e) => return Err(e),
        }
    }
}
