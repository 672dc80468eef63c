//! S3 credentials: static keys, or one of `object_store`'s providers, which renew them.
//!
//! Left alone, `object_store` falls back to the instance metadata service. Here the operator names
//! the provider and its endpoint, which has no default, and the transport refuses any other host.

use super::transport::{Transport, require_url};
use crate::io::with_causes;
use crate::options::Options;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use object_store::{CredentialProvider, StaticCredentialProvider};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Error, Result};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub enum Credentials {
    Static(AwsCredentialProvider),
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
                    "credentials must be static, instance, web_identity or container",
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

    pub fn provider(&self, ca_location: Option<&str>) -> Result<AwsCredentialProvider> {
        match self {
            Credentials::Static(provider) => Ok(provider.clone()),
            Credentials::Renewed { builder, url } => {
                let transport = Transport::new(url, ca_location, REQUEST_TIMEOUT)?;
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
        let reason = match self.inner.get_credential().await {
            Ok(credential) if is_valid(&credential) => return Ok(credential),
            Ok(_) => "they have invalid characters".to_owned(),
            Err(e) => with_causes(&e).replace(&self.url, "credentials.endpoint"),
        };
        let source = format!("cannot get credentials: {reason}").into();
        Err(object_store::Error::Generic { store: "S3", source })
    }
}

fn is_valid(credential: &AwsCredential) -> bool {
    is_header_text(&credential.key_id) && credential.token.as_deref().is_none_or(is_header_text)
}

pub fn is_header_text(text: &str) -> bool {
    text.bytes().all(|b| b.is_ascii_graphic())
}
