//! S3 credentials: static keys, a file, or one of `object_store`'s providers, which renew them.
//!
//! Left alone, `object_store` falls back to the instance metadata service. Here the operator names
//! the provider and its endpoint, which has no default, and the transport refuses any other host.

use super::cause;
use super::transport::{Transport, require_url};
use crate::blocking::Threads;
use crate::options::Options;
use crate::with_causes;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use object_store::{CredentialProvider, StaticCredentialProvider};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const FILE_BYTES_MAX: u64 = 1 << 20;

pub enum Credentials {
    Static(AwsCredentialProvider),
    File(String),
    /// The providers are private to `object_store`, so each is taken from a store that has it.
    Renewed {
        builder: AmazonS3Builder,
        url: String,
    },
}

impl Credentials {
    pub fn parse(options: &mut Options<'_>, builder: AmazonS3Builder) -> Result<Credentials> {
        let Some(provider) = options.get("credentials").filter(|name| *name != "static") else {
            return Self::parse_static(options);
        };
        if provider == "file" {
            return Ok(Credentials::File(options.require("credentials.file")?.to_owned()));
        }
        let url = require_url(options, "credentials.endpoint")?;
        let builder = (builder.with_metadata_endpoint(url))
            .with_config(Key::StsEndpoint, url)
            .with_config(Key::ContainerCredentialsFullUri, url);
        let builder = match provider {
            "instance" => builder,
            "web_identity" => builder
                .with_config(Key::WebIdentityTokenFile, options.require("credentials.token.file")?)
                .with_config(Key::RoleArn, options.require("role.arn")?)
                .with_config(Key::RoleSessionName, "wellhead"),
            // ECS has no token, but `object_store`'s provider for it has a fixed address.
            "container" => builder.with_config(
                Key::ContainerAuthorizationTokenFile,
                options.get("credentials.token.file").unwrap_or("/dev/null"),
            ),
            _ => {
                return Err(Error::invalid_arg(
                    "credentials must be static, file, instance, web_identity or container",
                ));
            }
        };
        Ok(Credentials::Renewed { builder, url: url.to_owned() })
    }

    fn parse_static(options: &mut Options<'_>) -> Result<Credentials> {
        let credential = AwsCredential {
            key_id: options.require("access.key.id")?.to_owned(),
            secret_key: options.require("secret.access.key")?.to_owned(),
            token: options.get("session.token").map(str::to_owned),
        };
        if !is_valid(&credential) {
            return Err(Error::invalid_arg(
                "access.key.id and session.token must be ASCII without spaces",
            ));
        }
        Ok(Credentials::Static(Arc::new(StaticCredentialProvider::new(credential))))
    }

    pub fn provider(
        &self,
        ca_location: Option<&str>,
        threads: &Threads,
    ) -> Result<AwsCredentialProvider> {
        match self {
            Credentials::Static(provider) => Ok(provider.clone()),
            Credentials::File(path) => {
                Ok(Arc::new(FileProvider { path: path.clone(), threads: threads.clone() }))
            }
            Credentials::Renewed { builder, url } => {
                let transport = Transport::new(url, ca_location, Some(REQUEST_TIMEOUT), threads)?;
                let store = builder.clone().with_http_connector(transport).build();
                let store = store.map_err(|e| Error::invalid_arg(e.to_string()))?;
                Ok(Arc::new(CheckedProvider {
                    inner: store.credentials().clone(),
                    url: url.clone(),
                }))
            }
        }
    }
}

/// Refuses credentials on which the signer would panic, and hides the URL, a secret on ECS.
#[derive(Debug)]
struct CheckedProvider {
    inner: AwsCredentialProvider,
    url: String,
}

#[async_trait::async_trait]
impl CredentialProvider for CheckedProvider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        match self.inner.get_credential().await {
            Ok(credential) if is_valid(&credential) => Ok(credential),
            Ok(_) => Err(unavailable(Code::AUTHENTICATION, "they have invalid characters")),
            Err(e) => {
                let code = cause::<Error>(&e).map_or(Code::AUTHENTICATION, |e| e.code);
                Err(unavailable(code, &with_causes(&e).replace(&self.url, "credentials.endpoint")))
            }
        }
    }
}

/// Reads a shared credentials file for each request, which costs far less than the request.
#[derive(Debug)]
struct FileProvider {
    path: String,
    threads: Threads,
}

#[async_trait::async_trait]
impl CredentialProvider for FileProvider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let path = self.path.clone();
        let read = move || {
            let mut text = String::new();
            std::fs::File::open(path)
                .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text))
                .map_err(|e| Error::new(Code::FS, e.to_string()))?;
            if text.len() as u64 > FILE_BYTES_MAX {
                return Err(Error::invalid_arg(format!("it exceeds {FILE_BYTES_MAX} bytes")));
            }
            parse_default_profile(&text)
        };
        self.threads.run(read).await.map(Arc::new).map_err(|e| {
            let reason = format!("credentials.file {}: {}", self.path, e.message());
            unavailable(Code::AUTHENTICATION, &reason)
        })
    }
}

/// The errors quote nothing of the file.
fn parse_default_profile(text: &str) -> Result<AwsCredential> {
    let mut is_default = false;
    let mut settings = Vec::new();
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some(header) = line.strip_prefix('[') {
            is_default = header.split(']').next().map(str::trim) == Some("default");
        } else if is_default {
            settings.extend(line.split_once('='));
        }
    }
    let get = |name: &str| {
        let (_, value) = settings.iter().rfind(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
        // A comment may follow the value.
        value.split_whitespace().next().map(str::to_owned)
    };
    let require = |name| {
        get(name).ok_or_else(|| Error::invalid_arg(format!("the profile [default] lacks {name}")))
    };
    let credential = AwsCredential {
        key_id: require("aws_access_key_id")?,
        secret_key: require("aws_secret_access_key")?,
        token: get("aws_session_token"),
    };
    if !is_valid(&credential) {
        return Err(Error::invalid_arg("aws_access_key_id and aws_session_token must be ASCII"));
    }
    Ok(credential)
}

fn unavailable(code: Code, reason: &str) -> object_store::Error {
    let source = Box::new(Error::new(code, format!("cannot get credentials: {reason}")));
    object_store::Error::Generic { store: "S3", source }
}

fn is_valid(credential: &AwsCredential) -> bool {
    is_header_text(&credential.key_id) && credential.token.as_deref().is_none_or(is_header_text)
}

pub fn is_header_text(text: &str) -> bool {
    text.bytes().all(|b| b.is_ascii_graphic())
}
