//! A folder or a bucket: validates names, sets deadlines, and names the object in each error.

use crate::blocking::Threads;
use crate::drain::while_draining;
use crate::folder::{Folder, Purpose};
use crate::options::Options;
use crate::progress::{Progress, idle_timeout};
#[cfg(feature = "s3")]
use crate::s3::Version;
use crate::{BoxFuture, Bucket};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// The longest time without progress for a request to S3.
#[cfg(feature = "s3")]
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for work that shows no progress: a file operation, or a copy within the store.
const OPAQUE_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// A [`Bucket`] with the additional operations of the Parquet sink.
pub struct Store {
    /// Without a trailing slash.
    url: String,
    backend: Backend,
    threads: Threads,
}

enum Backend {
    Folder(Arc<Folder>),
    #[cfg(feature = "s3")]
    S3(crate::s3::S3),
}

impl Store {
    /// Does no I/O. None if this build has no store for the URL's scheme.
    #[cfg_attr(not(feature = "s3"), allow(unused_variables))]
    pub fn parse(url: &str, options: &mut Options<'_>, purpose: Purpose) -> Result<Option<Store>> {
        let backend = match url.split_once("://") {
            Some(("file", root)) => Backend::Folder(Arc::new(Folder::new(root, purpose)?)),
            #[cfg(feature = "s3")]
            Some(("s3", location)) => Backend::S3(crate::s3::S3::parse(location, options)?),
            _ => return Ok(None),
        };
        let url = url.trim_suffix('/').to_owned();
        Ok(Some(Store { url, backend, threads: Threads::new() }))
    }

    /// The same store with its own threads, connections and temporary credentials.
    pub fn reopen(&self) -> Store {
        let backend = match &self.backend {
            Backend::Folder(folder) => Backend::Folder(folder.clone()),
            #[cfg(feature = "s3")]
            Backend::S3(s3) => Backend::S3(s3.reopen()),
        };
        Store { url: self.url.clone(), backend, threads: Threads::new() }
    }

    pub async fn exists(&self, name: &str) -> Result<bool> {
        self.run("find", name, |name| self.find(name)).await
    }

    /// Renames a file, or copies an object. Succeeds if `from` does not exist.
    pub async fn publish(&self, from: &str, to: &str) -> Result<()> {
        self.run("publish", from, |from| async move {
            let to = validated(to)?;
            match &self.backend {
                Backend::Folder(f) => self.in_folder(f, move |f| f.rename(&from, &to)).await,
                #[cfg(feature = "s3")]
                Backend::S3(s3) => s3.copy(&from, &to).await,
            }
        })
        .await
    }

    /// The error of a caller that requires an object.
    pub fn missing(&self, name: &str) -> Error {
        self.failure("read", name, &Error::new(Code::FS, "it does not exist"))
    }

    async fn run<T, F: Future<Output = Result<T>>>(
        &self,
        verb: &str,
        name: &str,
        operation: impl FnOnce(String) -> F,
    ) -> Result<T> {
        let is_root = verb == "list" && name.is_empty();
        let run = async { operation(if is_root { String::new() } else { validated(name)? }).await };
        let limit = match self.backend {
            Backend::Folder(_) => OPAQUE_IDLE_TIMEOUT,
            #[cfg(feature = "s3")]
            Backend::S3(_) if verb == "publish" => OPAQUE_IDLE_TIMEOUT,
            #[cfg(feature = "s3")]
            Backend::S3(_) => IDLE_TIMEOUT,
        };

        let result = idle_timeout(limit, run).await.unwrap_or_else(|| {
            Err(Error::new(Code::TIMED_OUT, format!("no response within {} s", limit.as_secs())))
        });
        result.map_err(|cause| self.failure(verb, name, &cause))
    }

    /// Runs a transfer whose progress a buffer may hide.
    async fn buffered<T>(&self, name: &str, len: u64, transfer: impl Future<Output = T>) -> T {
        if matches!(self.backend, Backend::Folder(_)) {
            // The file system gets the whole transfer at once.
            Progress::current().add_bytes(len);
        }
        while_draining(len, transfer, || async { self.find(name.to_owned()).await.is_ok() }).await
    }

    async fn find(&self, name: String) -> Result<bool> {
        match &self.backend {
            Backend::Folder(f) => self.in_folder(f, move |f| f.exists(&name)).await,
            #[cfg(feature = "s3")]
            Backend::S3(s3) => s3.exists(&name).await,
        }
    }

    fn failure(&self, verb: &str, name: &str, cause: &Error) -> Error {
        Error::new(cause.code, format!("cannot {verb} {}/{name}: {}", self.url, cause.message()))
    }

    async fn in_folder<T: Send + 'static>(
        &self,
        folder: &Arc<Folder>,
        operation: impl FnOnce(&Folder) -> std::io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let folder = folder.clone();
        self.threads.run(move || folder.checked(operation)).await
    }
}

impl Bucket for Store {
    fn create<'a>(&'a self, name: &'a str, content: Bytes) -> BoxFuture<'a, Result<bool>> {
        let len = content.len() as u64;
        let create = move |name: String| async move {
            match &self.backend {
                Backend::Folder(f) => self.in_folder(f, move |f| f.create(&name, &content)).await,
                #[cfg(feature = "s3")]
                Backend::S3(s3) => s3.create(&name, content).await,
            }
        };
        Box::pin(self.run("write", name, move |valid| self.buffered(name, len, create(valid))))
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        range: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(self.run("read", name, move |valid| async move {
            match &self.backend {
                Backend::Folder(f) => {
                    let len = range.as_ref().map_or(0, |r| r.end.saturating_sub(r.start));
                    self.buffered(name, len, self.in_folder(f, move |f| f.get(&valid, range))).await
                }
                #[cfg(feature = "s3")]
                Backend::S3(s3) => s3.get(&valid, range).await,
            }
        }))
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(self.run("list", folder, move |name| async move {
            match &self.backend {
                Backend::Folder(f) => self.in_folder(f, move |f| f.list(&name)).await,
                #[cfg(feature = "s3")]
                Backend::S3(s3) => s3.list(&name).await,
            }
        }))
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.run("delete", name, move |name| async move {
            match &self.backend {
                Backend::Folder(f) => self.in_folder(f, move |f| f.delete(&name)).await,
                #[cfg(feature = "s3")]
                Backend::S3(s3) => s3.delete(&name).await,
            }
        }))
    }

    #[cfg(feature = "s3")]
    fn purge<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let mut version = Version::None;
            if let Backend::S3(s3) = &self.backend {
                let delete = |name: String| async move { s3.delete_version(&name).await };
                version = self.run("delete", name, delete).await?;
            }
            if version != Version::Deleted {
                self.delete(name).await?;
            }
            Ok(version != Version::Kept)
        })
    }

    fn abort_writes<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.run("clean", folder, move |name| async move {
            match &self.backend {
                Backend::Folder(f) => self.in_folder(f, move |f| f.remove_staged(&name)).await,
                // An object is written in one request.
                #[cfg(feature = "s3")]
                Backend::S3(_) => Ok(()),
            }
        }))
    }
}

/// Ignores a trailing slash. `#` marks the staged files of a folder.
fn validated(name: &str) -> Result<String> {
    let name = name.trim_suffix('/');
    if name.split('/').any(|part| ["", ".", ".."].contains(&part))
        || name.contains(|c: char| c == '#' || c.is_control())
    {
        return Err(Error::invalid_arg(
            "a name must be a relative path without '.', '..', '#' and control characters",
        ));
    }
    Ok(name.to_owned())
}
