//! The blocking operations that the commit protocol needs from `object_store`.

use crate::io::{Io, with_causes};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// The longest time for one operation, including the upload of a whole file.
pub const OPERATION_TIMEOUT: Duration = Duration::from_secs(300);

/// A sink's folder. Names are relative to it, and writes are durable when they return.
pub trait Folder {
    /// The names of the files in a subfolder.
    fn list(&mut self, subfolder: &str) -> Result<Vec<String>>;
    fn get(&mut self, name: &str) -> Result<Vec<u8>>;
    /// Creates a whole file atomically. Returns false if it exists.
    fn create(&mut self, name: &str, content: Vec<u8>) -> Result<bool>;
    /// May copy and then delete. Succeeds if `from` does not exist.
    fn rename(&mut self, from: &str, to: &str) -> Result<()>;
    /// Succeeds if the file does not exist.
    fn delete(&mut self, name: &str) -> Result<()>;
}

pub type OpenStore = Arc<dyn Fn() -> Result<Arc<dyn ObjectStore>> + Send + Sync>;

pub struct StoreFolder {
    io: Io,
    open: OpenStore,
    path: Path,
}

impl StoreFolder {
    pub fn new(io: Io, open: OpenStore, prefix: &Path, path: &str) -> StoreFolder {
        StoreFolder { io, open, path: join(prefix, path) }
    }

    fn run<T>(
        &self,
        verb: &str,
        name: &str,
        operation: impl AsyncFnOnce(&dyn ObjectStore, &Path) -> object_store::Result<T>,
    ) -> Result<T> {
        let (open, path) = (self.open.clone(), join(&self.path, name));
        let failed = |e: &dyn std::error::Error| {
            Error::new(Code::FS, format!("cannot {verb} {path}: {}", with_causes(e)))
        };
        self.io.run(OPERATION_TIMEOUT, async {
            // Opening it each time notices a volume that was unmounted, or a renewed CA file.
            let store = tokio::task::spawn_blocking(move || open()).await;
            operation(&*store.map_err(|e| failed(&e))??, &path).await.map_err(|e| failed(&e))
        })?
    }
}

impl Folder for StoreFolder {
    fn list(&mut self, subfolder: &str) -> Result<Vec<String>> {
        self.run("list", subfolder, async |store, path| {
            let objects = store.list_with_delimiter(Some(path)).await?.objects;
            Ok(objects.iter().filter_map(|o| o.location.filename()).map(str::to_owned).collect())
        })
    }

    fn get(&mut self, name: &str) -> Result<Vec<u8>> {
        self.run("read", name, async |store, path| Ok(store.get(path).await?.bytes().await?.into()))
    }

    fn create(&mut self, name: &str, content: Vec<u8>) -> Result<bool> {
        self.run("write", name, async |store, path| {
            match store.put_opts(path, content.into(), PutMode::Create.into()).await {
                Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
                result => result.map(|_| true),
            }
        })
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<()> {
        let to = join(&self.path, to);
        self.run("rename", from, async |store, from| allow_missing(store.rename(from, &to).await))
    }

    fn delete(&mut self, name: &str) -> Result<()> {
        self.run("delete", name, async |store, path| allow_missing(store.delete(path).await))
    }
}

fn join(folder: &Path, relative: &str) -> Path {
    folder.parts().chain(Path::from(relative).parts()).collect()
}

fn allow_missing(result: object_store::Result<()>) -> object_store::Result<()> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(()),
        other => other,
    }
}
