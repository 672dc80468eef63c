//! The CA certificates that verify a target's server.

use wellhead_base::{Code, Error, Result};
use wellhead_net::tls::{Client, ClientSettings, read_ca_certificates};

/// Trusts the CAs in the file `ssl.ca.location`, or else those of the system.
pub fn tls_client(ca_location: Option<&str>) -> Result<Client> {
    let read = |path| {
        std::fs::read(path)
            .map_err(|e| e.to_string())
            .and_then(|bytes| read_ca_certificates(&bytes, None))
            .map_err(|e| Error::new(Code::SSL, format!("cannot read ssl.ca.location: {e}")))
    };
    let ca_certificates = ca_location.map(read).transpose()?;
    Client::new(&ClientSettings { ca_certificates, ..ClientSettings::default() })
        .map_err(|e| Error::new(Code::SSL, e))
}
