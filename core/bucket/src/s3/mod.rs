//! The client of an S3-compatible store. No `AWS_*` variable or proxy setting is read.
//!
//! Tiered storage makes these assumptions. They follow AWS's documentation, but the tests run
//! against MinIO.
//!
//! | S3 | Wellhead |
//! |---|---|
//! | A PUT stores a whole object or nothing, up to 5 GB. | `wellhead.tier.chunk.bytes` is at most 64 MiB. |
//! | `If-None-Match: *` gives 412 if the name exists, even from a retried PUT. | A manifest with the same bytes counts as committed. A node first checks that `probe` cannot be written twice. |
//! | It gives 409 if another request interferes. | The name may still be free, so the PUT is retried. |
//! | Reads and listings see every completed write and deletion. | A listing finds the current manifest. A replicated bucket lags, so all nodes need the same one. |
//! | A listing comes in pages, which may be short. | It follows the tokens. Each commit keeps the previous manifest. |
//! | A missing object gives 404, but 403 without `s3:ListBucket`. | Only `NoSuchKey` means that it is missing. |
//! | A range is cut at the object's end, and gives 416 if it starts there or later. | A short result means a damaged object. |
//! | With versioning, a DELETE adds a marker. The name is free again, and markers slow down listings. | The listing after each commit detects a reused name. A lifecycle rule must remove the markers. An event store's objects are deleted by version. |
//! | Object Lock needs a checksum with each PUT. It protects versions, and permits markers. | Each PUT has `Content-MD5`. Deleted records remain as versions until their lock ends. |
//! | 503 `SlowDown`, 500 and 400 `RequestTimeout` are transient. | A request is retried twice. Then the partition backs off for up to 15 seconds. |
//! | R2 gives 429 for two writes of a name within a second. | A 429 is retried after a second. |
//! | An object in an archive storage class gives 403 `InvalidObjectState`. | The error names the lifecycle rule as the cause. |

mod buffers;
mod credentials;
mod responses;
mod transport;

use crate::blocking::{Threads, poll_off_workers};
use crate::connection::is_plain_name;
use crate::options::Options;
use crate::progress::Progress;
use crate::{BoxFuture, with_causes};
use bytes::Bytes;
use credentials::{Credentials, is_header_text};
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsAuthorizer};
use object_store::client::{HttpRequestBody, HttpService};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use parking_lot::Mutex;
use responses::{CheckedTransport, Rejection};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use transport::{Transport, require_url};
use ureq::http::Request;
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::encoded;

/// A few quick retries absorb throttling. After them the caller reports the error and backs off.
const RETRIES_MAX: usize = 2;
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

pub struct S3 {
    config: Arc<Config>,
    threads: Threads,
    /// Made by the first request, and again after a TLS error, which rereads the CA certificates.
    client: Mutex<Arc<OnceCell<Arc<Client>>>>,
}

/// What has become of an object's version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// The object is missing, or the bucket has no versions.
    None,
    Deleted,
    /// The store has refused, as under Object Lock.
    Kept,
}

struct Config {
    builder: AmazonS3Builder,
    credentials: Credentials,
    /// Includes the bucket.
    url: String,
    prefix: Path,
    region: String,
    ca_location: Option<String>,
}

struct Client {
    store: AmazonS3,
    transport: Transport,
    config: Arc<Config>,
}

impl S3 {
    /// `location` is `BUCKET[/PREFIX]`.
    pub fn parse(location: &str, options: &mut Options<'_>) -> Result<S3> {
        Ok(S3::new(Arc::new(Config::parse(location, options)?)))
    }

    pub fn reopen(&self) -> S3 {
        S3::new(self.config.clone())
    }

    fn new(config: Arc<Config>) -> S3 {
        S3 { config, threads: Threads::new(), client: Mutex::default() }
    }

    pub async fn create(&self, name: &str, content: Bytes) -> Result<bool> {
        self.run(name, |client, path| async move {
            let put = client.store.put_opts(&path, content.into(), PutMode::Create.into()).await;
            Ok(unless(put, Rejection::is_existing)?.is_some())
        })
        .await
    }

    pub async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>> {
        /// Stores ignore a range beyond signed 64-bit integers.
        const END_MAX: u64 = i64::MAX as u64;
        let is_empty = range.as_ref().is_some_and(Range::is_empty);
        // HTTP has no empty range, but the result must still say whether the object exists.
        let range = range
            .map(|r| if is_empty { 0..1 } else { r.start.min(END_MAX - 1)..r.end.min(END_MAX) });
        self.run(name, move |client, path| async move {
            let found = client.store.get_opts(&path, GetOptions::new().with_range(range)).await;
            let Some(found) = unless(found, Rejection::is_missing).transpose() else {
                return Ok(None);
            };
            match unless(found, Rejection::is_beyond_end)? {
                Some(found) if !is_empty => found.bytes().await.map(Some),
                _ => Ok(Some(Bytes::new())),
            }
        })
        .await
    }

    pub async fn list(&self, folder: &str) -> Result<Vec<String>> {
        self.run(folder, |client, path| async move {
            let listed = client.store.list_with_delimiter(Some(&path)).await?;
            let paths = listed.objects.iter().map(|o| &o.location).chain(&listed.common_prefixes);
            // Web consoles create an empty object with the name of the folder itself.
            let children = paths.filter(|child| **child != path);
            Ok(children.filter_map(Path::filename).map(str::to_owned).collect())
        })
        .await
    }

    pub async fn delete(&self, name: &str) -> Result<()> {
        self.run(name, |client, path| async move {
            unless(client.store.delete(&path).await, Rejection::is_missing).map(drop)
        })
        .await
    }

    pub async fn exists(&self, name: &str) -> Result<bool> {
        self.run(name, |client, path| async move {
            Ok(unless(client.store.head(&path).await, Rejection::is_missing)?.is_some())
        })
        .await
    }

    /// Succeeds if `from` does not exist.
    pub async fn copy(&self, from: &str, to: &str) -> Result<()> {
        let to = self.config.path(to)?;
        self.run(from, |client, from| async move {
            unless(client.store.copy(&from, &to).await, Rejection::is_missing).map(drop)
        })
        .await
    }

    /// Deletes an object's current version.
    pub async fn delete_version(&self, name: &str) -> Result<Version> {
        self.run(name, |client, path| async move {
            let found = unless(client.store.head(&path).await, Rejection::is_missing)?;
            match found.and_then(|object| object.version) {
                Some(version) => client.delete_version(&path, &version).await,
                None => Ok(Version::None),
            }
        })
        .await
    }

    async fn run<T, F>(&self, name: &str, request: impl FnOnce(Arc<Client>, Path) -> F) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let (cell, config, threads) =
            (self.client.lock().clone(), self.config.clone(), self.threads.clone());
        let open = || self.threads.run(move || Client::new(config, &threads).map(Arc::new));
        let client = cell.get_or_try_init(open).await?.clone();

        let request = request(client, self.config.path(name)?);
        let request: BoxFuture<'_, _> = Box::pin(Progress::current().scope(request));
        let result = poll_off_workers(request).await?.map_err(|e| to_error(&e));
        if result.as_ref().is_err_and(|e| e.code == Code::SSL) {
            *self.client.lock() = Arc::default();
        }
        result
    }
}

impl Config {
    fn parse(location: &str, options: &mut Options<'_>) -> Result<Config> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        let prefix =
            Path::parse(prefix).ok().filter(|_| is_plain_name(bucket)).ok_or_else(|| {
                Error::invalid_arg("the url must be s3://BUCKET or s3://BUCKET/PREFIX")
            })?;
        let endpoint = require_url(options, "endpoint")?;
        let url = bucket_url(endpoint, bucket, options.flag("virtual.hosted")?.unwrap_or(false));
        let region = options.get("region").unwrap_or("us-east-1").to_owned();
        let kms_key_id = options.get("sse.kms.key.id");
        let ca_location = options.get("ssl.ca.location").map(str::to_owned);
        if !is_header_text(&region) || !kms_key_id.is_none_or(is_header_text) {
            return Err(Error::invalid_arg(
                "region and sse.kms.key.id must be ASCII without spaces",
            ));
        }
        let mut builder = AmazonS3Builder::new()
            .with_endpoint(&url)
            // This means that the endpoint includes the bucket.
            .with_virtual_hosted_style_request(true)
            .with_region(&region)
            .with_bucket_name(bucket)
            .with_disable_bulk_delete(true)
            .with_retry(RetryConfig {
                max_retries: RETRIES_MAX,
                retry_timeout: RETRY_TIMEOUT,
                ..RetryConfig::default()
            });
        if let Some(key_id) = kms_key_id {
            builder = builder.with_sse_kms_encryption(key_id);
        }
        let credentials = Credentials::parse(options, builder.clone())?;
        Ok(Config { builder, credentials, url, prefix, region, ca_location })
    }

    fn path(&self, name: &str) -> Result<Path> {
        let relative = Path::parse(name).map_err(|e| Error::invalid_arg(e.to_string()))?;
        Ok(self.prefix.parts().chain(relative.parts()).collect())
    }
}

impl Client {
    /// Reads the CA certificates.
    fn new(config: Arc<Config>, threads: &Threads) -> Result<Client> {
        let ca_location = config.ca_location.as_deref();
        let transport = Transport::new(&config.url, ca_location, None, threads)?;
        let store = (config.builder.clone())
            .with_credentials(config.credentials.provider(ca_location, threads)?)
            .with_http_connector(CheckedTransport(transport.clone()))
            .build()
            .map_err(|e| Error::invalid_arg(e.to_string()))?;
        Ok(Client { store, transport, config })
    }

    /// `object_store` cannot delete a version.
    async fn delete_version(&self, path: &Path, version: &str) -> object_store::Result<Version> {
        fn failure(
            source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
        ) -> object_store::Error {
            object_store::Error::Generic { store: "S3", source: source.into() }
        }

        let key: Vec<String> = path.parts().map(|part| encoded(part.as_ref())).collect();
        let url = format!("{}/{}?versionId={}", self.config.url, key.join("/"), encoded(version));
        let mut request = Request::delete(url).body(HttpRequestBody::empty()).map_err(failure)?;
        let credential = self.store.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.config.region)
            .try_authorize(&mut request, None)?;

        match self.transport.call(request).await.map_err(failure)?.status().as_u16() {
            200..300 | 404 => Ok(Version::Deleted),
            status @ (408 | 429 | 500 | 502..) => Err(failure(format!("the status is {status}"))),
            _ => Ok(Version::Kept),
        }
    }
}

fn bucket_url(endpoint: &str, bucket: &str, is_virtual_hosted: bool) -> String {
    if is_virtual_hosted {
        endpoint.replacen("://", &format!("://{bucket}."), 1)
    } else {
        format!("{endpoint}/{bucket}")
    }
}

/// None if the store has rejected the request in the expected way.
fn unless<T>(
    result: object_store::Result<T>,
    is_expected: fn(&Rejection) -> bool,
) -> object_store::Result<Option<T>> {
    match result {
        Err(e) if cause(&e).is_some_and(is_expected) => Ok(None),
        result => result.map(Some),
    }
}

fn to_error(error: &object_store::Error) -> Error {
    let known = cause(error).map(Rejection::to_error).or_else(|| cause::<Error>(error).cloned());
    known.unwrap_or_else(|| Error::new(Code::FS, with_causes(error)))
}

fn cause<T: std::error::Error + 'static>(error: &object_store::Error) -> Option<&T> {
    let first: &(dyn std::error::Error + 'static) = error;
    std::iter::successors(Some(first), |e| e.source()).find_map(|e| e.downcast_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_is_in_the_host_or_the_path() {
        assert_eq!(bucket_url("https://s3.invalid", "b", true), "https://b.s3.invalid");
        assert_eq!(bucket_url("https://s3.invalid", "b", false), "https://s3.invalid/b");
    }
}
