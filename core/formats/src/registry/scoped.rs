//! A registry client with its own credentials, for a process that acts for several users.

use super::{CLIENTS, Registry};
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use wellhead_base::Result;
use wellhead_client::registry_auth::RegistryAuth;

/// Shares neither credentials nor cached schemas with other clients of the same registry.
#[derive(Debug)]
pub struct ScopedRegistry {
    alias: String,
    client: Arc<Registry>,
}

impl ScopedRegistry {
    /// `properties` are as for [`super::configure`].
    pub fn new(url: &str, properties: &[(String, String)]) -> Result<ScopedRegistry> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let auth = Mutex::new(Some(Arc::new(RegistryAuth::read(properties)?)));
        let client = Arc::new(Registry { auth, ..Registry::new(url)? });
        let alias = format!("{}#{}", client.redacted_url, NEXT_ID.fetch_add(1, Ordering::Relaxed));
        CLIENTS.lock().insert(alias.clone(), client.clone());
        Ok(ScopedRegistry { alias, client })
    }

    /// Selects this client wherever a format or catalog takes a registry's URL.
    pub fn alias(&self) -> &str {
        &self.alias
    }

    /// Sends a GET request. Returns `None` for 404.
    pub fn get(&self, path: &str) -> Result<Option<Value>> {
        self.client.get(path)
    }
}

impl Drop for ScopedRegistry {
    fn drop(&mut self) {
        CLIENTS.lock().remove(&self.alias);
    }
}
