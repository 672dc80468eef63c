//! The schema registry's subjects and versions.

use crate::request::Request;
use serde::Deserialize;
use serde_json::{Value, json};
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::encoded;

pub fn subjects(request: &Request<'_>) -> Result<Value> {
    Ok(json!({ "subjects": get(request, "/subjects")? }))
}

/// A version and the one to compare it with: by default the latest and its predecessor.
pub fn compare(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Compare {
        name: String,
        version: Option<u64>,
        base: Option<u64>,
    }
    let Compare { name, version, base } = request.args()?;
    let subject = encoded(&name);
    let path = format!("/subjects/{subject}/versions");
    let versions = get(request, &path)?;
    let numbers = || versions.as_array().into_iter().flatten().filter_map(Value::as_u64);
    let version = version.or_else(|| numbers().max()).unwrap_or(1);
    let base = base.or_else(|| numbers().filter(|number| *number < version).max());
    let config = get(request, &format!("/config/{subject}?defaultToGlobal=true"));
    let config = request.optional("Compatibility settings", config).unwrap_or_default();
    Ok(json!({
        "versions": versions,
        "current": get(request, &format!("{path}/{version}"))?,
        "base": base.map(|base| get(request, &format!("{path}/{base}"))).transpose()?,
        "compatibility": config["compatibilityLevel"],
    }))
}

fn get(request: &Request<'_>, path: &str) -> Result<Value> {
    let missing = |what: &str| Error::new(Code::NOENT, format!("there is no {what}"));
    let registry = request.session.registry.as_ref().ok_or_else(|| missing("schema registry"))?;
    registry.get(path)?.ok_or_else(|| missing("such subject or version in the schema registry"))
}
