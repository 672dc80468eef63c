//! The TLS API of builds without the feature `tls`. Every constructor returns an error.

use super::{ClientSettings, Fingerprint, ServerSettings};
use crate::stream::Stream;

const WHY: &str =
    "this program was compiled without TLS: enable the feature `tls` of the crate wellhead";

pub type Certificate = !;
pub type Revocations = !;
/// A private field keeps the compiler from calling the code of its users unreachable.
#[derive(Debug, Clone)]
pub struct Identity(!);

#[derive(Debug, Clone)]
pub struct Server(pub(crate) !);
#[derive(Debug, Clone)]
pub struct Client(pub(crate) !);
#[derive(Debug, Clone)]
pub struct InterNodeTls {
    pub server: Server,
    pub client: Client,
}
pub struct GeneratedCertificate {
    pub ca_certificate: String,
    pub identity: String,
}

impl Server {
    pub fn ephemeral() -> Result<(Server, Fingerprint), String> {
        Err(WHY.into())
    }
    pub fn new(_: &ServerSettings) -> Result<Server, String> {
        Err(WHY.into())
    }
}
impl Client {
    pub fn pinned(_: Fingerprint) -> Result<Client, String> {
        Err(WHY.into())
    }
    pub fn new(_: &ClientSettings) -> Result<Client, String> {
        Err(WHY.into())
    }
}
impl InterNodeTls {
    pub fn accepting(_: &[u8], _: Option<&[u8]>) -> Result<InterNodeTls, String> {
        Err(WHY.into())
    }
    pub fn of(_: &[u8]) -> Result<InterNodeTls, String> {
        Err(WHY.into())
    }
}
#[allow(clippy::unused_async)]
pub async fn accept(server: &Server, _: Stream) -> Result<(Stream, Option<String>), String> {
    server.0
}
pub fn identity(_: &[u8], _: Option<&[u8]>, _: Option<&str>) -> Result<Identity, String> {
    Err(WHY.into())
}
pub fn leaf_certificate(identity: &Identity) -> Vec<u8> {
    identity.0
}
pub fn validity_problem(identity: &Identity) -> Option<String> {
    identity.0
}
pub fn read_ca_certificates(_: &[u8], _: Option<&str>) -> Result<Vec<Certificate>, String> {
    Err(WHY.into())
}
pub fn read_crls(_: &[u8]) -> Result<Vec<Revocations>, String> {
    Err(WHY.into())
}
pub fn generate_ca_key() -> Result<String, String> {
    Err(WHY.into())
}
pub fn covers(_: &[u8], _: &str) -> bool {
    false
}
pub fn issue(_: &[String], _: &str) -> Result<GeneratedCertificate, String> {
    Err(WHY.into())
}
pub fn generate_certificate(_: &[String]) -> Result<GeneratedCertificate, String> {
    Err(WHY.into())
}
pub fn is_valid_name(_: &str) -> bool {
    true
}
pub fn names(_: &[u8]) -> Vec<String> {
    Vec::new()
}
pub fn issued_by(_: &str, _: &str) -> bool {
    false
}
pub fn seal(_: &[u8; 32], _: &[u8]) -> Result<Vec<u8>, String> {
    Err(WHY.into())
}
pub fn unseal(_: &[u8; 32], _: &[u8]) -> Option<Vec<u8>> {
    None
}
