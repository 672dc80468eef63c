//! The client of an S3-compatible store. No `AWS_*` variable or proxy setting is read.

use super::credentials::{Credentials, is_header_text};
use super::folder::{Backend, OPERATION_TIMEOUT, OpenStore};
use super::transport::{Transport, require_url};
use crate::options::Options;
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsAuthorizer};
use object_store::client::{HttpRequestBody, HttpService};
use object_store::path::Path;
use object_store::{ObjectStoreExt, RetryConfig};
use std::sync::Arc;
use std::time::Duration;
use ureq::http::Request;
use wellhead_base::{Error, Result};
use wellhead_net::http::encoded;

/// A few quick retries absorb throttling. After them the sink reports the error and backs off.
const RETRIES_MAX: usize = 2;
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Bucket {
    pub store: AmazonS3,
    transport: Transport,
    url: String,
    region: String,
}

impl Bucket {
    /// Deletes an object's current version, which `object_store` cannot. None if the bucket has no
    /// versions or refuses, as under Object Lock.
    pub async fn delete_version(&self, path: &Path) -> Option<()> {
        let version = self.store.head(path).await.ok()?.version?;
        let key: Vec<String> = path.parts().map(|part| encoded(part.as_ref())).collect();
        let url = format!("{}/{}?versionId={}", self.url, key.join("/"), encoded(&version));
        let mut request = Request::delete(url).body(HttpRequestBody::empty()).ok()?;
        let credential = self.store.credentials().get_credential().await.ok()?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, None)
            .ok()?;
        self.transport.call(request).await.ok()?.status().is_success().then_some(())
    }
}

pub fn configure(bucket: &str, options: &mut Options<'_>) -> Result<OpenStore> {
    let endpoint = require_url(options, "endpoint")?;
    let url = bucket_url(endpoint, bucket, options.flag("virtual.hosted")?.unwrap_or(false));
    let region = options.get("region").unwrap_or("us-east-1").to_owned();
    let kms_key_id = options.get("sse.kms.key.id");
    let ca_location = options.get("ssl.ca.location").map(str::to_owned);
    if !is_header_text(&region) || !kms_key_id.is_none_or(is_header_text) {
        return Err(Error::invalid_arg("region and sse.kms.key.id must be ASCII without spaces"));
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
    Ok(Arc::new(move || {
        let transport = Transport::new(&url, ca_location.as_deref(), OPERATION_TIMEOUT)?;
        let store = (builder.clone())
            .with_credentials(credentials.provider(ca_location.as_deref())?)
            .with_http_connector(transport.clone())
            .build()
            .map_err(|e| Error::invalid_arg(e.to_string()))?;
        Ok(Backend::S3(Bucket { store, transport, url: url.clone(), region: region.clone() }))
    }))
}

fn bucket_url(endpoint: &str, bucket: &str, is_virtual_hosted: bool) -> String {
    if is_virtual_hosted {
        endpoint.replacen("://", &format!("://{bucket}."), 1)
    } else {
        format!("{endpoint}/{bucket}")
    }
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
