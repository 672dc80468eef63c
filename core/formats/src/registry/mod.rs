//! A blocking client for Confluent's Schema Registry REST API.
//!
//! It resolves schema references, retries transient failures, and caches schemas for the whole
//! process, since an id never changes its schema. It is called when a plan is built, and when a
//! record has an unknown id.

#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub mod mock;
mod scoped;

#[doc(hidden)]
pub use scoped::ScopedRegistry;

use crate::avro_schema;
use base64::prelude::{BASE64_STANDARD, Engine};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::registry_auth::RegistryAuth;
pub use wellhead_client::registry_auth::is_property;
use wellhead_net::http::{self, HttpEndpoint, HttpRequest, encoded};

/// Only this many of a subject's newest versions contribute columns.
const VERSIONS_MAX: usize = 100;
/// The maximum number of a schema's transitive references.
const REFERENCES_MAX: usize = 200;
const CACHED_SCHEMAS_MAX: usize = 100_000;
/// The number of attempts per request, with exponential backoff between them.
const ATTEMPTS: u32 = 7;
const INITIAL_BACKOFF: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 100 });

/// A schema's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaKind {
    Avro,
    Json,
    Protobuf,
}
impl SchemaKind {
    /// The API's `schemaType`. Responses omit it for Avro.
    fn name(self) -> &'static str {
        match self {
            SchemaKind::Avro => "AVRO",
            SchemaKind::Json => "JSON",
            SchemaKind::Protobuf => "PROTOBUF",
        }
    }
}
impl std::fmt::Display for SchemaKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            SchemaKind::Avro => "Avro",
            SchemaKind::Json => "JSON Schema",
            SchemaKind::Protobuf => "Protobuf",
        })
    }
}

/// A schema and its id.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RegisteredSchema {
    pub id: u32,
    pub kind: SchemaKind,
    /// The schema text, with Avro references inlined. For Protobuf, a base64 `FileDescriptorSet`
    /// whose last file is the schema.
    pub schema: String,
}

/// A schema registry client.
#[derive(Debug)]
pub struct Registry {
    /// Equivalent endpoints, which are tried in order.
    addresses: Vec<HttpEndpoint>,
    redacted_url: String,
    /// Kept here and not in the plan, because plans are stored and printed.
    auth: Mutex<Option<Arc<RegistryAuth>>>,
    /// By context and id.
    cache: Mutex<HashMap<(String, u32), Arc<RegisteredSchema>>>,
}

static CLIENTS: LazyLock<Mutex<HashMap<String, Arc<Registry>>>> = LazyLock::new(Mutex::default);

/// Sets the credentials and TLS settings with which this process calls the registry at `url`.
///
/// `properties` are a client's, with `basic.auth.*`, `bearer.auth.*` and `schema.registry.ssl.*`.
/// A later call with any of these replaces the earlier settings for the same URL.
pub fn configure(url: &str, properties: &[(String, String)]) -> Result<()> {
    let explicit = properties.iter().any(|(k, _)| is_property(k) && k != "schema.registry.url");
    let auth = RegistryAuth::read(properties).map_err(|e| {
        Error::new(e.code, format!("the schema registry's settings: {}", e.message()))
    })?;
    if explicit && url.is_empty() {
        return Err(Error::invalid_arg("the schema registry's settings need schema.registry.url"));
    } else if explicit {
        *Registry::at(url)?.auth.lock() = Some(Arc::new(auth));
    } else if auth.tls.is_some() && !url.is_empty() {
        Registry::at(url)?.auth.lock().get_or_insert(Arc::new(auth));
    }
    Ok(())
}

/// The context that a subject names, as `:.context:`, which has ids of its own.
fn context(subject: &str) -> &str {
    match subject.strip_prefix(":.").and_then(|rest| rest.find(':')) {
        Some(end) => &subject[..end + 3],
        None => "",
    }
}

impl Registry {
    /// Returns the shared client for a URL, or for a comma-separated list of failover URLs. Sends
    /// no request.
    pub fn at(url: &str) -> Result<Arc<Registry>> {
        let url = url.trim().trim_end_matches('/');
        if let Some(cached) = CLIENTS.lock().get(url) {
            return Ok(cached.clone());
        }
        let new = Arc::new(Registry::new(url)?);
        Ok(CLIENTS.lock().entry(url.to_owned()).or_insert(new).clone())
    }
    fn new(url: &str) -> Result<Registry> {
        let url = url.trim().trim_end_matches('/');
        let endpoint = |one: &str| match HttpEndpoint::parse(one) {
            Ok(endpoint) if endpoint.has_query() => Err("it must not have a query string"),
            parsed => parsed,
        };
        let wrong = |one: &str, why| {
            Error::invalid_arg(format!(
                "\"{}\" is not a valid schema registry URL: {why}",
                http::redact_url(one)
            ))
        };
        let addresses = url
            .split(',')
            .map(str::trim)
            .map(|one| endpoint(one).map_err(|why| wrong(one, why)))
            .collect::<Result<_>>()?;
        let redacted_url = url.split(',').map(http::redact_url).collect::<Vec<_>>().join(",");
        Ok(Registry { addresses, redacted_url, auth: Mutex::default(), cache: Mutex::default() })
    }
    /// The URL without credentials.
    pub fn redacted_url(&self) -> &str {
        &self.redacted_url
    }

    /// Sends a request, and retries after transport errors, 429 and 5xx.
    fn request(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Result<Value, ErrorResponse>> {
        let auth = self.auth.lock().clone().unwrap_or_default();
        let authorization = auth.header()?;
        let mut headers = vec![
            ("Accept", "application/vnd.schemaregistry.v1+json, application/json"),
            ("Content-Type", "application/vnd.schemaregistry.v1+json"),
        ];
        headers.extend(authorization.as_deref().map(|value| ("Authorization", value)));
        let request = HttpRequest { method, path, headers: &headers, body };

        let mut why = String::new();
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                std::thread::sleep(INITIAL_BACKOFF * (1 << (attempt - 1)));
            }
            for address in &self.addresses {
                let response = match address.execute(&request, auth.tls.as_ref()) {
                    // The brokers' CA may not have signed the registry: try the system's CAs.
                    Err(e) if auth.tls_inherited && e.code == Code::SSL => {
                        address.execute(&request, None).or(Err(e))
                    }
                    other => other,
                };

                match response {
                    Ok(reply) if reply.status == 401 => {
                        let why = format!(
                            "authentication failed (401 {}). Set basic.auth.user.info or \
                             bearer.auth.token together with schema.registry.url",
                            error_message(&reply.body)
                        );
                        return Err(self.error(Code::INVALID_ARG, &why));
                    }
                    Ok(reply) if reply.status == 403 => {
                        let why = format!("access denied (403 {})", error_message(&reply.body));
                        return Err(self.error(Code::INVALID_ARG, &why));
                    }
                    Ok(reply) if reply.status == 429 || reply.status >= 500 => {
                        why = format!("{} {}", reply.status, error_message(&reply.body));
                    }
                    Ok(reply) if reply.status / 100 == 2 => {
                        let value = serde_json::from_slice(&reply.body);
                        return value.map(Ok).map_err(|_| {
                            self.error(
                                Code::BAD_MSG,
                                "the response is not JSON; check that the URL is a schema registry",
                            )
                        });
                    }
                    Ok(reply) => {
                        return Ok(Err(ErrorResponse {
                            status: reply.status,
                            message: error_message(&reply.body),
                        }));
                    }
                    Err(e) => why = e.to_string(),
                }
            }
        }

        Err(self.error(Code::TRANSPORT, &why))
    }
    fn error(&self, code: Code, why: &str) -> Error {
        Error::new(code, format!("the schema registry at {}: {why}", self.redacted_url))
    }
    /// Returns `None` for 404.
    fn get(&self, path: &str) -> Result<Option<Value>> {
        match self.request("GET", path, "")? {
            Ok(value) => Ok(Some(value)),
            Err(ErrorResponse { status: 404, .. }) => Ok(None),
            Err(ErrorResponse { status, message }) => {
                Err(self.error(Code::INVALID_ARG, &format!("{status} {message}")))
            }
        }
    }

    /// Looks up a schema by id in the subject's context. Returns `None` for an unknown id.
    pub fn by_id(&self, subject: &str, id: u32) -> Result<Option<Arc<RegisteredSchema>>> {
        let context = context(subject);
        if let Some(cached) = self.cache.lock().get(&(context.to_owned(), id)) {
            return Ok(Some(cached.clone()));
        }
        let query = if context.is_empty() {
            String::new()
        } else {
            format!("?subject={}", encoded(subject))
        };
        let Some(found) = self.get(&format!("/schemas/ids/{id}{query}"))? else { return Ok(None) };
        self.read(context, id, &found).map(Some)
    }
    /// A subject's newest 100 versions, oldest first. Returns `None` for an unknown subject.
    pub fn subject_versions(&self, subject: &str) -> Result<Option<Vec<Arc<RegisteredSchema>>>> {
        let all = self.versions(subject, "")?;
        Ok((!all.is_empty()).then_some(all))
    }
    /// A subject's soft-deleted versions, which existing records may still use.
    pub fn deleted_versions(&self, subject: &str) -> Result<Vec<Arc<RegisteredSchema>>> {
        self.versions(subject, "?deleted=true&deletedOnly=true")
    }
    fn versions(&self, subject: &str, query: &str) -> Result<Vec<Arc<RegisteredSchema>>> {
        let path = format!("/subjects/{}/versions", encoded(subject));
        let versions = self.get(&format!("{path}{query}"))?.unwrap_or_default();
        let versions: Vec<i64> =
            versions.as_array().into_iter().flatten().filter_map(Value::as_i64).collect();
        let mut out = Vec::new();
        for version in &versions[versions.len().saturating_sub(VERSIONS_MAX)..] {
            // Skip a version that was deleted concurrently.
            let Some(found) = self.get(&format!("{path}/{version}{query}"))? else { continue };
            let id = found["id"].as_u64().and_then(|id| u32::try_from(id).ok());
            let id = id.ok_or_else(|| {
                self.error(Code::BAD_MSG, &format!("version {version} of {subject} has no id"))
            })?;
            out.push(self.read(context(subject), id, &found)?);
        }
        Ok(out)
    }
    /// Registers a schema, unless it is already registered, and returns its id.
    pub fn register(&self, subject: &str, kind: SchemaKind, schema: &str) -> Result<u32> {
        let mut body = json!({ "schema": schema });
        if kind != SchemaKind::Avro {
            body["schemaType"] = kind.name().into();
        }
        let reply = self.request(
            "POST",
            &format!("/subjects/{}/versions", encoded(subject)),
            &body.to_string(),
        )?;
        let refused = |r: ErrorResponse| {
            self.error(
                Code::INVALID_ARG,
                &format!("subject {subject} rejected the schema of these columns: {}", r.message),
            )
        };
        let id = reply.map_err(refused)?["id"].as_u64().and_then(|id| u32::try_from(id).ok());
        id.ok_or_else(|| self.error(Code::BAD_MSG, "the response has no schema id"))
    }

    fn read(&self, context: &str, id: u32, found: &Value) -> Result<Arc<RegisteredSchema>> {
        let wrong =
            |why: String| self.error(Code::BAD_MSG, &format!("schema {id} cannot be read: {why}"));
        let kind = match found["schemaType"].as_str() {
            None | Some("AVRO") => SchemaKind::Avro,
            Some("JSON") => SchemaKind::Json,
            Some("PROTOBUF") => SchemaKind::Protobuf,
            Some(other) => {
                return Err(wrong(format!(
                    "its type is {other}; only Avro, JSON Schema and Protobuf are supported"
                )));
            }
        };
        let text = found["schema"]
            .as_str()
            .ok_or_else(|| wrong("the response has no schema text".to_owned()))?;
        let mut references = Vec::new();
        self.references(context, found, &mut references)?;
        let schema = match kind {
            SchemaKind::Avro if !references.is_empty() => {
                let others: Vec<&str> = references.iter().map(|(_, t)| t.as_str()).collect();
                avro_schema::inline_references(text, &others)?
            }
            SchemaKind::Avro | SchemaKind::Json => text.to_owned(),
            SchemaKind::Protobuf => BASE64_STANDARD
                .encode(wellhead_registry::descriptor_set(text, &references).map_err(wrong)?),
        };
        let schema = Arc::new(RegisteredSchema { id, kind, schema });
        let mut cached = self.cache.lock();
        if cached.len() >= CACHED_SCHEMAS_MAX {
            cached.clear();
        }
        cached.insert((context.to_owned(), id), schema.clone());
        Ok(schema)
    }
    /// Collects a schema's transitive references as pairs of name and text.
    fn references(
        &self,
        context: &str,
        found: &Value,
        out: &mut Vec<(String, String)>,
    ) -> Result<()> {
        for r in found["references"].as_array().into_iter().flatten() {
            let (name, subject) =
                (r["name"].as_str().unwrap_or_default(), r["subject"].as_str().unwrap_or_default());
            if out.iter().any(|(n, _)| n == name) {
                continue;
            }
            if out.len() >= REFERENCES_MAX {
                return Err(self.error(
                    Code::BAD_MSG,
                    &format!("a schema refers to more than {REFERENCES_MAX} others"),
                ));
            }
            let subject = if subject.starts_with(":.") {
                subject.to_owned()
            } else {
                format!("{context}{subject}")
            };
            let path =
                format!("/subjects/{}/versions/{}?deleted=true", encoded(&subject), r["version"]);
            let missing = || {
                self.error(
                    Code::BAD_MSG,
                    &format!("the referenced version {} of {subject} does not exist", r["version"]),
                )
            };
            let other = self.get(&path)?.ok_or_else(missing)?;
            // Reserve the entry first, since references may form a cycle.
            let at = out.len();
            out.push((name.to_owned(), String::new()));
            self.references(context, &other, out)?;
            other["schema"].as_str().unwrap_or_default().clone_into(&mut out[at].1);
        }
        Ok(())
    }
}

struct ErrorResponse {
    status: u16,
    message: String,
}

/// The `message` of an error response, or else the start of its body.
fn error_message(body: &[u8]) -> String {
    let reply: Value = serde_json::from_slice(body).unwrap_or_default();
    match reply["message"].as_str() {
        Some(message) => message.to_owned(),
        None => String::from_utf8_lossy(body).chars().take(200).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved() {
        let mock = mock::MockRegistry::start();
        let item = r#"{"type":"record","name":"Item","namespace":"shop","fields":[
            {"name":"sku","type":"string"}]}"#;
        let order = r#"{"type":"record","name":"Order","fields":[{"name":"item","type":"shop.Item"},
            {"name":"gift","type":["null","shop.Item"]}]}"#;
        mock.register("item", &json!({ "schema": item }));
        let references = json!([{ "name": "shop.Item", "subject": "item", "version": 1 }]);
        let id =
            mock.register("orders-value", &json!({ "schema": order, "references": references }));
        let registry = Registry::at(&mock.url()).expect("an address");
        let all = registry.subject_versions("orders-value").expect("an answer").expect("a subject");
        assert_eq!((all.len(), all[0].id, all[0].kind), (1, id, SchemaKind::Avro));
        let format =
            crate::Format::Avro { schema: all[0].schema.clone(), framed: false, schema_id: None };
        let fields = format.fields("value").expect("a schema").expect("columns");
        assert_eq!(
            fields.iter().map(|f| f.name.as_str()).collect::<Vec<_>>(),
            ["item.sku", "gift.sku"]
        );
        assert_eq!(
            registry.by_id("orders-value", id).expect("an answer").expect("a schema"),
            all[0]
        );
        assert!(registry.by_id("orders-value", 77).expect("an answer").is_none());
        assert!(registry.subject_versions("nothing").expect("an answer").is_none());
    }

    #[test]
    fn contexts_have_ids_of_their_own() {
        assert_eq!(context(":.prod:orders-value"), ":.prod:");
        assert_eq!((context("orders-value"), context(":.")), ("", ""));
    }
}
