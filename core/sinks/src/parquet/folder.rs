//! The blocking operations that the commit protocol needs from a folder or a bucket.

use crate::io::Io;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_bucket::{Bucket, Store};

/// A connection's folder. Names are relative to it, and writes are durable when they return.
pub trait Folder {
    /// The names of the files and folders in a subfolder.
    fn list(&mut self, subfolder: &str) -> Result<Vec<String>>;
    fn get(&mut self, name: &str) -> Result<Vec<u8>>;
    /// Creates a whole file atomically. Returns false if it exists.
    fn create(&mut self, name: &str, content: Vec<u8>) -> Result<bool>;
    fn exists(&mut self, name: &str) -> Result<bool>;
    /// Renames a file if that is atomic, and otherwise copies it. Succeeds if it does not exist.
    fn publish(&mut self, from: &str, to: &str) -> Result<()>;
    /// Succeeds if the file does not exist.
    fn delete(&mut self, name: &str) -> Result<()>;
    /// Like `delete`, but leaves no version in a versioned bucket if that is permitted.
    fn purge(&mut self, name: &str) -> Result<()> {
        self.delete(name)
    }
}

pub struct StoreFolder {
    io: Io,
    /// Keeps its connections and credentials until an error.
    store: Store,
}

impl StoreFolder {
    pub fn new(io: Io, store: &Store) -> StoreFolder {
        StoreFolder { io, store: store.reopen() }
    }

    fn run<T>(&mut self, operation: impl AsyncFnOnce(&Store) -> Result<T>) -> Result<T> {
        // The store has its own deadlines.
        let result = self.io.run(Duration::MAX, operation(&self.store))?;
        result.inspect_err(|_| self.store = self.store.reopen())
    }
}

impl Folder for StoreFolder {
    fn list(&mut self, subfolder: &str) -> Result<Vec<String>> {
        self.run(async |store| store.list(subfolder).await)
    }

    fn get(&mut self, name: &str) -> Result<Vec<u8>> {
        let content = self.run(async |store| store.get(name, None).await)?;
        content.map(Vec::from).ok_or_else(|| self.store.missing(name))
    }

    fn create(&mut self, name: &str, content: Vec<u8>) -> Result<bool> {
        self.run(async |store| store.create(name, content.into()).await)
    }

    fn exists(&mut self, name: &str) -> Result<bool> {
        self.run(async |store| store.exists(name).await)
    }

    fn publish(&mut self, from: &str, to: &str) -> Result<()> {
        self.run(async |store| store.publish(from, to).await)
    }

    fn delete(&mut self, name: &str) -> Result<()> {
        self.run(async |store| store.delete(name).await)
    }

    fn purge(&mut self, name: &str) -> Result<()> {
        self.run(async |store| store.purge(name).await.map(drop))
    }
}
