//! A cluster's metadata snapshots: `metadata/NUMBER`. The highest is current, and the previous one
//! stays, so that a concurrent listing finds at least one.

use crate::codec::{damaged, unavailable};
use crate::store::Store;
use bytes::Bytes;
use wellhead_base::Result;

const FOLDER: &str = "metadata";

/// The snapshots that one listing has found.
pub struct Snapshots<'a> {
    store: &'a Store,
    /// Ascending.
    numbers: Vec<u64>,
}

impl<'a> Snapshots<'a> {
    pub async fn list(store: &'a Store) -> Result<Snapshots<'a>> {
        let names = store.list(FOLDER).await?;
        Ok(Snapshots { store, numbers: names.iter().filter_map(|n| n.parse().ok()).collect() })
    }

    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    /// Reads the current one. `decode` returns the reason for which its content is invalid.
    pub async fn read<T>(&self, decode: fn(&[u8]) -> Result<T, String>) -> Result<Option<T>> {
        let Some(name) = self.numbers.last().map(|number| name(*number)) else { return Ok(None) };
        let path = self.store.path(&name);
        let content = self.store.get(&name, None).await?;
        let content = content.ok_or_else(|| unavailable(format!("{path} was just replaced")))?;
        decode(&content).map(Some).map_err(|reason| damaged(&path, &reason))
    }

    /// The same listing without the current one.
    pub fn without_current(mut self) -> Snapshots<'a> {
        self.numbers.pop();
        self
    }

    /// Fails if another snapshot has been uploaded since the listing.
    pub async fn upload(mut self, content: Bytes) -> Result<()> {
        let name = name(self.numbers.pop().map_or(0, |last| last.saturating_add(1)));
        if !self.store.create(&name, content).await? {
            return Err(unavailable(format!("{} exists already", self.store.path(&name))));
        }
        let older = self.numbers.iter().map(|number| format!("{number:012}")).collect();
        // The next upload repeats a failed deletion.
        let _ = self.store.delete(FOLDER, older).await;
        Ok(())
    }
}

fn name(number: u64) -> String {
    format!("{FOLDER}/{number:012}")
}
