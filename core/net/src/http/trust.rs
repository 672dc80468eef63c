//! The CA certificates that verify the server of a named connection.

use super::{HttpClient, HttpEndpoint};
use crate::tls::{Client, ClientSettings, read_ca_certificates};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// Trusts the CAs in a file, or else those of the system.
pub fn tls_client(ca_location: Option<&str>, settings: ClientSettings) -> Result<Client> {
    let read = |path| {
        std::fs::read(path)
            .map_err(|e| e.to_string())
            .and_then(|bytes| read_ca_certificates(&bytes, None))
            .map_err(|e| Error::new(Code::SSL, format!("cannot read the CA certificates: {e}")))
    };
    let ca_certificates = ca_location.map(read).transpose()?;
    Client::new(&ClientSettings { ca_certificates, ..settings })
        .map_err(|e| Error::new(Code::SSL, e))
}

pub fn http_client(
    endpoint: &HttpEndpoint,
    ca_location: Option<&str>,
    timeout: impl Into<Option<Duration>>,
) -> Result<HttpClient> {
    let tls = (!endpoint.is_plain()).then(|| tls_client(ca_location, ClientSettings::default()));
    Ok(HttpClient::new(endpoint.clone(), tls.transpose()?, timeout))
}
