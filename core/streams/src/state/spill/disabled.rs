//! Replaces `btree` in a build without the `spill` feature. Its types have no values.

use super::{Change, OnEntry};
use std::io;
use std::path::Path;
use wellhead_base::Result;

pub enum BTreeFile {}
pub enum TableReader {}

impl BTreeFile {
    pub fn create(_: &Path, _: usize) -> io::Result<BTreeFile> {
        Err(io::ErrorKind::Unsupported.into())
    }
    pub fn write<'a>(
        &self,
        _: &[u64],
        _: impl Iterator<Item = (u64, impl Iterator<Item = Change<'a>>)>,
    ) -> io::Result<()> {
        match *self {}
    }
    pub fn reader(&self, _: u64) -> io::Result<TableReader> {
        match *self {}
    }
}

impl TableReader {
    pub fn get(&self, _: &[u8]) -> io::Result<Option<Vec<u8>>> {
        match *self {}
    }
    pub fn scan(&self, _: &[u8], _: &mut OnEntry<'_>) -> io::Result<Result<()>> {
        match *self {}
    }
}
