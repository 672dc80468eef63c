//! Read-only memory maps of sealed indexes; the only unsafe code in this crate.
//!
//! A mapped file is replaced, never modified. The broker leaves mapping off, because an I/O error
//! on a mapped page raises SIGBUS, which would kill an embedding application.
#![allow(unsafe_code)]

use memmap2::Mmap;
use std::fs::File;
use std::io;

/// The bytes of one sealed file.
#[derive(Debug)]
pub(crate) struct IndexMmap(Mmap);

impl IndexMmap {
    pub(crate) fn of_sealed(file: &File) -> io::Result<Self> {
        // SAFETY: the data directory is locked, and this process never truncates or writes a sealed
        // index: it replaces it by rename, which leaves the mapped inode intact. External
        // truncation causes SIGBUS, never access to other memory
        // (tested: kafkas_dump_tool_would_accept_every_index).
        unsafe { Mmap::map(file) }.map(Self)
    }
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}
