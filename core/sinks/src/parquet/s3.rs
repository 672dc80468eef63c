//! The client of an S3-compatible store: `object_store` over Wellhead's HTTP client.
//!
//! Without credentials, `object_store` asks the instance metadata service for some. Two things
//! prevent that: the keys are required, and the HTTP client refuses every host but the endpoint.
//! No `AWS_*` variable or proxy setting is read.

use super::folder::{OPERATION_TIMEOUT, OpenStore};
use crate::options::Options;
use crate::trust::tls_client;
use http_body_util::BodyExt;
use object_store::aws::{AmazonS3Builder, AwsCredential};
use object_store::client::{
    self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, RetryConfig, StaticCredentialProvider};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::{HttpClient, HttpEndpoint};

/// A few quick retries absorb throttling. After them the sink reports the error and backs off.
const RETRIES_MAX: usize = 2;
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

pub fn configure(bucket: &str, options: &mut Options<'_>) -> Result<OpenStore> {
    let url = options.require("endpoint")?;
    let region = options.get("region").unwrap_or("us-east-1");
    let key_id = options.require("access.key.id")?;
    let secret_key = options.require("secret.access.key")?;
    let token = options.get("session.token");
    let ca_location = options.get("ssl.ca.location").map(str::to_owned);

    let in_headers = [url, region, key_id, token.unwrap_or_default()].concat();
    if !in_headers.bytes().all(|b| b.is_ascii_graphic()) {
        return Err(Error::invalid_arg(
            "endpoint, region, access.key.id and session.token must be ASCII without spaces",
        ));
    }
    let endpoint = HttpEndpoint::parse(url)
        .ok()
        .filter(|_| !url.contains(['@', '?']))
        .ok_or_else(|| Error::invalid_arg("the endpoint must be https://HOST or http://HOST"))?;
    let credential = AwsCredential {
        key_id: key_id.to_owned(),
        secret_key: secret_key.to_owned(),
        token: token.map(str::to_owned),
    };
    let builder = AmazonS3Builder::new()
        .with_endpoint(url)
        .with_region(region)
        .with_bucket_name(bucket)
        .with_credentials(Arc::new(StaticCredentialProvider::new(credential)))
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_TIMEOUT,
            ..RetryConfig::default()
        });
    Ok(Arc::new(move || {
        let tls = (!endpoint.is_plain()).then(|| tls_client(ca_location.as_deref())).transpose()?;
        let transport = Transport(HttpClient::new(endpoint.clone(), tls, OPERATION_TIMEOUT));
        let store = builder.clone().with_http_connector(transport).build();
        Ok(Arc::new(store.map_err(|e| Error::invalid_arg(e.to_string()))?))
    }))
}

#[derive(Clone, Debug)]
struct Transport(HttpClient);

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let body = request.body_mut().collect().await?.to_bytes();
        let client = self.0.clone();
        let response = tokio::task::spawn_blocking(move || client.execute(request.map(|_| &*body)))
            .await
            .map_err(|e| HttpError::new(HttpErrorKind::Unknown, e))?
            .map_err(|e| HttpError::new(HttpErrorKind::Interrupted, with_hint(e)))?;
        let is_success = response.status().is_success();
        Ok(response.map(|body| if is_success { body.into() } else { summarize(&body).into() }))
    }
}

fn with_hint(error: Error) -> Error {
    if error.code != Code::SSL {
        return error;
    }
    let message = format!("{}; a sink trusts its connection's ssl.ca.location", error.message());
    Error::new(error.code, message)
}

/// The code and message of an error response, which the sink's owner sees. The other elements can
/// echo the request, including the operator's session token.
fn summarize(body: &[u8]) -> String {
    const CHARS_MAX: usize = 300;
    let xml = String::from_utf8_lossy(body);
    let element = |tag| xml.split_once(tag)?.1.split('<').next();
    let parts: Vec<&str> = ["<Code>", "<Message>"].into_iter().filter_map(element).collect();
    parts.join(": ").chars().take(CHARS_MAX).collect()
}
