//! A schema registry with Confluent's REST interface, as those ask it who read and write records.
//!
//! Owns: what it said of ids, for the whole process, as an id means one schema for ever;
//! references, which are written out; patience with one that is away. Does not own: what schemas
//! mean (`format`).
//!
//! It is asked when a plan names it, and by a running program when a record comes with an id that
//! it has not seen. That call waits for the answer.

#[cfg(test)]
pub(crate) mod mock;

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

/// The newest versions of a subject that are read: those before give no columns of their own.
const VERSIONS_MAX: usize = 100;
/// Schemas that one may refer to, with those that they refer to.
const REFERENCES_MAX: usize = 200;
/// Ids that are remembered.
const CACHED_SCHEMAS_MAX: usize = 100_000;
/// Attempts while nobody answers, each after twice the pause of the one before.
const ATTEMPTS: u32 = 7;
const INITIAL_BACKOFF: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 100 });

/// What a schema is written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaKind {
    Avro,
    Json,
    Protobuf,
}
impl SchemaKind {
    /// As registries call it; they leave out Avro.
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
    /// The text, with what it refers to. Of Protobuf a FileDescriptorSet in base64, whose last file
    /// is the schema.
    pub schema: String,
}

/// One registry.
#[derive(Debug)]
pub struct Registry {
    /// They hold the same, and are asked in turn.
    addresses: Vec<HttpEndpoint>,
    shown: String,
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
    /// The registry at an address, or at several with commas that hold the same. Nobody is asked
    /// yet.
    pub fn at(url: &str) -> Result<Arc<Registry>> {
        let url = url.trim().trim_end_matches('/');
        if let Some(cached) = CLIENTS.lock().get(url) {
            return Ok(cached.clone());
        }
        let endpoint = |one: &str| match HttpEndpoint::parse(one) {
            Ok(endpoint) if endpoint.has_query() => Err("it has a question mark"),
            parsed => parsed,
        };
        let wrong = |one: &str, why| {
            Error::invalid_arg(format!(
                "\"{}\" is no address of a schema registry: {why}",
                http::redact_url(one)
            ))
        };
        let addresses = url
            .split(',')
            .map(str::trim)
            .map(|one| endpoint(one).map_err(|why| wrong(one, why)))
            .collect::<Result<_>>()?;
        let shown = url.split(',').map(http::redact_url).collect::<Vec<_>>().join(",");
        let new = Arc::new(Registry {
            addresses,
            shown,
            auth: Mutex::default(),
            cache: Mutex::default(),
        });
        Ok(CLIENTS.lock().entry(url.to_owned()).or_insert(new).clone())
    }
    /// Its address without a login.
    pub fn shown(&self) -> &str {
        &self.shown
    }

    /// What is said, or why it is refused. Who does not answer, or is overburdened, is asked again.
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
                let response = match address.request(&request, auth.tls.as_ref()) {
                    Err(e) if auth.tls_inherited && e.contains("certificate") => {
                        address.request(&request, None).or(Err(e))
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
                            self.error(Code::BAD_MSG, "it does not speak as a schema registry does")
                        });
                    }
                    Ok(reply) => {
                        return Ok(Err(ErrorResponse {
                            status: reply.status,
                            message: error_message(&reply.body),
                        }));
                    }
                    Err(e) => why = e,
                }
            }
        }
        Err(self.error(Code::TRANSPORT, &why))
    }
    fn error(&self, code: Code, why: &str) -> Error {
        Error::new(code, format!("the schema registry at {}: {why}", self.shown))
    }
    /// None: it has none.
    fn get(&self, path: &str) -> Result<Option<Value>> {
        match self.request("GET", path, "")? {
            Ok(value) => Ok(Some(value)),
            Err(ErrorResponse { status: 404, .. }) => Ok(None),
            Err(ErrorResponse { status, message }) => {
                Err(self.error(Code::INVALID_ARG, &format!("{status} {message}")))
            }
        }
    }

    /// The schema of an id that a record of the subject has. None: the registry has none.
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
    /// The newest versions of a subject, the newest last. None: there is no such subject.
    pub fn of_subject(&self, subject: &str) -> Result<Option<Vec<Arc<RegisteredSchema>>>> {
        let all = self.versions(subject, "")?;
        Ok((!all.is_empty()).then_some(all))
    }
    /// Those that were deleted and can be restored. Records that name them may still be there.
    pub fn deleted_of(&self, subject: &str) -> Result<Vec<Arc<RegisteredSchema>>> {
        self.versions(subject, "?deleted=true&deletedOnly=true")
    }
    fn versions(&self, subject: &str, query: &str) -> Result<Vec<Arc<RegisteredSchema>>> {
        let path = format!("/subjects/{}/versions", encoded(subject));
        let versions = self.get(&format!("{path}{query}"))?.unwrap_or_default();
        let versions: Vec<i64> =
            versions.as_array().into_iter().flatten().filter_map(Value::as_i64).collect();
        let mut out = Vec::new();
        for version in &versions[versions.len().saturating_sub(VERSIONS_MAX)..] {
            // One that was deleted meanwhile is none.
            let Some(found) = self.get(&format!("{path}/{version}{query}"))? else { continue };
            let id = found["id"].as_u64().and_then(|id| u32::try_from(id).ok());
            let id = id.ok_or_else(|| {
                self.error(Code::BAD_MSG, &format!("version {version} of {subject} has no id"))
            })?;
            out.push(self.read(context(subject), id, &found)?);
        }
        Ok(out)
    }
    /// Registers a schema, or finds it there; its id.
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
                &format!("{subject} does not take the schema of these columns: {}", r.message),
            )
        };
        let id = reply.map_err(refused)?["id"].as_u64().and_then(|id| u32::try_from(id).ok());
        id.ok_or_else(|| self.error(Code::BAD_MSG, "it gave no id"))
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
                    "it is of the type {other}; Avro, JSON Schema and Protobuf are read"
                )));
            }
        };
        let text = found["schema"].as_str().ok_or_else(|| wrong("it has no text".to_owned()))?;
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
    /// What a schema refers to, and what those refer to.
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
                    &format!(
                        "it has no version {} of {subject}, which a schema refers to",
                        r["version"]
                    ),
                )
            };
            let other = self.get(&path)?.ok_or_else(missing)?;
            // Its place is taken before it is filled: schemas could refer to each other.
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

/// What a refusal says: its message, or the beginning of whatever came.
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
    fn schemas_with_what_they_refer_to() {
        let mock = mock::MockRegistry::new();
        let item = r#"{"type":"record","name":"Item","namespace":"shop","fields":[
            {"name":"sku","type":"string"}]}"#;
        let order = r#"{"type":"record","name":"Order","fields":[{"name":"item","type":"shop.Item"},
            {"name":"gift","type":["null","shop.Item"]}]}"#;
        mock.register("item", &json!({ "schema": item }));
        let references = json!([{ "name": "shop.Item", "subject": "item", "version": 1 }]);
        let id =
            mock.register("orders-value", &json!({ "schema": order, "references": references }));
        let registry = Registry::at(&mock.url()).expect("an address");
        let all = registry.of_subject("orders-value").expect("an answer").expect("a subject");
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
        assert!(registry.of_subject("nothing").expect("an answer").is_none());
    }

    #[test]
    fn contexts_have_ids_of_their_own() {
        assert_eq!(context(":.prod:orders-value"), ":.prod:");
        assert_eq!((context("orders-value"), context(":.")), ("", ""));
    }
}
